using Ublk.Cli.Backup;
using Ublk.Node.Services.Host;
using Ublk.Node.Snapshots.Scheduling;
using Ublk.Node.Snapshots.Storage;
using Ublk.Node.Volumes.Devices;
using Ublk.Uring;

namespace Ublk.Cli;

/// <summary>The program <c>qublk</c>.</summary>
internal static class Program
{
    private static async Task<int> Main(string[] arguments)
    {
        if (arguments is [UblkStart.Verb, string device, string server])
        {
            return UblkStart.RunInChild(device, server);
        }

        if (arguments is [AddressHolder.Verb, string address, string lease])
        {
            return await AddressHolder.RunAsync(address, lease);
        }

        if (arguments is [ServiceGuard.Verb, string service, string run])
        {
            return await ServiceGuard.RunAsync(service, run);
        }

        if (arguments is [FilesystemSync.Verb, .. var mounts])
        {
            return FilesystemSync.RunInChild(mounts);
        }

        if (Serves(arguments) && !ProcessSetup.IsIoFlusher && ProcessSetup.SetIoFlusher() >= 0)
        {
            Restart();
        }

        if (arguments is [BackupChild.Verb])
        {
            // With the daemon's mark, a backup could dirty the memory that is kept for write-back.
            if (ProcessSetup.IsIoFlusher && ProcessSetup.ClearIoFlusher() >= 0)
            {
                Restart();
            }

            TrustNoAuthorityOfTheHost();
            return await BackupChild.ServeAsync(
                (order, tell, over) => new OrderedWork(order, tell, TimeProvider.System, over).RunAsync());
        }

        TrustNoAuthorityOfTheHost();
        return await QublkCommand.Instance.InvokeAsync(arguments, new CommandContext());
    }

    // Certificates are verified only against the cluster's CA or a configured one. The runtime would load all
    // system CAs before it presents the first certificate, while I/O waits for the restart.
    private static void TrustNoAuthorityOfTheHost()
    {
        const string Nothing = "/dev/null";
        ProcessSetup.SetLibraryVariable("SSL_CERT_DIR", Nothing);
        ProcessSetup.SetLibraryVariable("SSL_CERT_FILE", Nothing);
    }

    private static bool Serves(string[] arguments) =>
        arguments is ["serve", ..] ||
        (arguments is ["local", "attach" or "mirror" or "recover", ..] &&
            !arguments.Contains("--background"));

    // The mark of an I/O flusher is per thread and inherited, and the runtime has threads of its own by now.
    // So this thread changes its mark and starts the program over; the new runtime's threads all inherit it.
    private static void Restart()
    {
        string[] command = File.ReadAllText("/proc/self/cmdline").TrimEnd('\0').Split('\0');
        var environment = new List<string>();
        foreach (System.Collections.DictionaryEntry entry in Environment.GetEnvironmentVariables())
        {
            environment.Add($"{entry.Key}={entry.Value}");
        }

        // Returns only on failure; then the other threads keep their mark, and a server says so.
        _ = ProcessSetup.Execute(Environment.ProcessPath!, command, [.. environment]);
    }
}
