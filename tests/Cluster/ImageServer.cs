using System.Diagnostics;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>'qublk local export': images of this host for NBD clients, without a cluster.</summary>
internal sealed class ImageServer : IAsyncDisposable
{
    private readonly Process _process;

    private ImageServer(Process process, string socket) => (_process, Socket) = (process, socket);

    /// <summary>The server's socket. An empty export name selects the first image.</summary>
    public string Socket { get; }

    /// <summary>Serves images, and waits until it does.</summary>
    /// <param name="directory">For its sockets and its run directory.</param>
    /// <param name="arguments">Images, and options.</param>
    public static Task<ImageServer> StartAsync(string directory, params string[] arguments) =>
        StartAtAsync(Path.Combine(directory, "nbd"), arguments);

    /// <summary>The same, at a socket in that directory.</summary>
    public static async Task<ImageServer> StartAtAsync(string socket, params string[] arguments)
    {
        string directory = Path.GetDirectoryName(socket)!;
        string[] command = [.. Qublk.Command, "local", "export", "--nbd", socket, .. arguments];
        var export = new TestProcess(command)
        {
            SharesError = true, Variables = { ["QUBLK_RUN_DIR"] = Path.Combine(directory, "run") },
        };
        var server = new ImageServer(export.Start(), socket);

        // The server prints its address when it is ready.
        string? said = await server._process.StandardOutput.ReadLineAsync();
        Assert.True(said is not null, $"no images are served: {string.Join(' ', command)}");
        return server;
    }

    /// <summary>Stops the server cleanly.</summary>
    public async ValueTask DisposeAsync()
    {
        Signals.Send(_process.Id, Signals.Terminate);
        await _process.WaitForExitAsync();
        Assert.Equal(0, _process.ExitCode);
        _process.Dispose();
    }
}
