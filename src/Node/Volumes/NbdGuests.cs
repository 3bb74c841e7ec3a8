using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Ublk.Common;
using Ublk.Frontend.Nbd;
using Ublk.Node.Hosting;

namespace Ublk.Node.Volumes;

/// <summary>
/// The programs on a volume's NBD socket that reconnect without telling their guest. NBD cannot say that the
/// guest's caches are stale, so a program that has lost the volume is refused for as long as it runs.
/// </summary>
/// <param name="folder">Has a file for each that has not hung up. It outlives the daemon.</param>
/// <param name="onRefused">Is told of each refused process once.</param>
internal sealed class NbdGuests(string folder, Action<int> onRefused) : INbdGate
{
    private const string Stale = ".stale";

    // The beginnings of their names. The users of a library reconnect by themselves, and so know of it.
    private static readonly string[] s_programs = ["qemu", "kvm", "nbdkit", "nbd-client"];

    private readonly Lock _lock = new();
    private readonly Dictionary<ConnectionContext, string> _connected = [];
    private readonly HashSet<HostProcess> _refused = [];

    /// <summary>Whether one is connected, or waits to reconnect.</summary>
    public bool AreWaiting => Files().Any(file => !IsStale(file) && Runs(file));

    /// <summary>Whether one that is refused still runs.</summary>
    public bool HaveStaleCaches => Files().Any(file => IsStale(file) && Runs(file));

    public bool Admits(ConnectionContext connection)
    {
        int id = PeerCredentials.Of(connection.Features.Get<IConnectionSocketFeature>()!.Socket).Process;
        string name = WholeFile.Read($"/proc/{id}/comm") ?? "";
        if (!s_programs.Any(one => name.StartsWith(one, StringComparison.Ordinal)) ||
            HostProcess.Of(id) is not { } process)
        {
            return true;
        }

        lock (_lock)
        {
            if (!File.Exists(PathOf(process) + Stale))
            {
                return TryKeep(connection, PathOf(process));
            }

            if (_refused.Add(process))
            {
                ThreadPool.QueueUserWorkItem(_ => onRefused(id));
            }

            return false;
        }
    }

    public void OnEnded(ConnectionContext connection, bool hasHungUp)
    {
        lock (_lock)
        {
            if (_connected.Remove(connection, out string? path) && hasHungUp &&
                !_connected.ContainsValue(path) && File.Exists(path))
            {
                File.Delete(path);
            }
        }
    }

    /// <summary>Refuses from now on all that have not hung up, and forgets those that have ended.</summary>
    public void Fence()
    {
        lock (_lock)
        {
            foreach (string file in Files())
            {
                if (!Runs(file))
                {
                    File.Delete(file);
                }
                else if (!IsStale(file))
                {
                    File.Move(file, file + Stale, overwrite: true);
                }
            }
        }
    }

    private static bool IsStale(string file) => Path.GetExtension(file) == Stale;

    private bool TryKeep(ConnectionContext connection, string path)
    {
        try
        {
            _ = Directory.CreateDirectory(folder);
            File.WriteAllBytes(path, []);
            _connected[connection] = path;
            return true;
        }
        catch (IOException)
        {
            // Without its file it could return unnoticed. It will try again.
            return false;
        }
    }

    private string PathOf(HostProcess process) => Path.Combine(folder, $"{process.Id}-{process.StartTicks}");

    private string[] Files() => Directory.Exists(folder) ? Directory.GetFiles(folder) : [];

    private bool Runs(string file) =>
        int.TryParse(Path.GetFileName(file).Split('-')[0], provider: null, out int id) &&
        HostProcess.Of(id) is { } process && PathOf(process) == Path.ChangeExtension(file, null) &&
        process.Runs();
}
