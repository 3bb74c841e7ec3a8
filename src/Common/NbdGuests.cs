using System.Security.Cryptography;
using System.Text;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Ublk.Frontend.Nbd;

namespace Ublk.Common;

/// <summary>
/// The programs on a volume's NBD socket that reconnect without telling their guest. NBD cannot say that the
/// guest's caches are stale, so a program that has lost the volume is refused for as long as it runs. Each
/// has a file, which outlives the daemon, and is in memory so that the loop may write it.
/// </summary>
/// <param name="waiting">The folder of those that have not hung up on this volume.</param>
/// <param name="stale">The folder of the refused ones, for all volumes: a socket may pass to another.</param>
/// <param name="socket">Its path; null if the volume has none.</param>
/// <param name="onRefused">Is told of each refused process once.</param>
internal sealed class NbdGuests(string waiting, string stale, string? socket, Action<int> onRefused)
    : INbdGate
{
    // The beginnings of their names. The users of a library reconnect by themselves, and so know of it.
    private static readonly string[] s_qemu = ["qemu", "kvm"], s_others = ["nbdkit", "nbd-client"];

    private readonly string _socketHash =
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(socket ?? "")), 0, 8);

    private readonly Lock _lock = new();
    private readonly Dictionary<ConnectionContext, (string Path, bool IsQemu)> _connected = [];
    private readonly HashSet<HostProcess> _refused = [];

    /// <summary>Stands for all processes outside the daemon's PID namespace, and never ends.</summary>
    public static HostProcess Unseen { get; } = new(0, 0);

    /// <summary>The ID of a process that is connected or may reconnect; null for none.</summary>
    public int? Waiting => FilesIn(waiting).Select(RunningOf).Max();

    /// <summary>The ID of a process that is refused; null for none.</summary>
    public int? Stale => FilesIn(stale).Where(IsOfSocket).Select(RunningOf).Max();

    /// <summary>Says why a process is refused, and what helps.</summary>
    /// <param name="subject">What it wants, such as "volume db".</param>
    public static string RefusalOf(int process, string subject) => process == Unseen.Id
        ? $"a guest of {subject} may have stale caches, and cannot be told from others; restart the guest, " +
            "and run the server's container with --pid host"
        : $"process {process} may not reconnect to {subject}, because its guest has stale caches; stop " +
            "that process, and start it again";

    public bool Admits(ConnectionContext connection)
    {
        int id = PeerCredentials.Of(connection.Features.Get<IConnectionSocketFeature>()!.Socket).Process;
        HostProcess? process = id == Unseen.Id ? Unseen : HostProcess.Of(id);
        string[] names = [.. process?.Names() ?? []];
        bool isQemu = IsAmong(names, s_qemu);
        if (process is null || !(process == Unseen || isQemu || IsAmong(names, s_others)))
        {
            return true;
        }

        string name = PrefixOf(process) + _socketHash;
        lock (_lock)
        {
            if (!File.Exists(Path.Combine(stale, name)))
            {
                return TryKeep(connection, Path.Combine(waiting, name), isQemu);
            }

            if (_refused.Add(process))
            {
                ThreadPool.QueueUserWorkItem(_ => onRefused(id));
            }

            return false;
        }
    }

    // After an error, nbdkit hangs up in order to try again. QEMU does so only when it gives the disk up.
    public void OnEnded(ConnectionContext connection, NbdEnd how)
    {
        lock (_lock)
        {
            if (!_connected.Remove(connection, out (string Path, bool IsQemu) guest))
            {
                return;
            }

            bool hasLeft = how == NbdEnd.HungUp || (how == NbdEnd.HungUpAfterError && guest.IsQemu);
            if (hasLeft && !_connected.ContainsValue(guest) && File.Exists(guest.Path))
            {
                File.Delete(guest.Path);
            }
        }
    }

    /// <summary>Refuses from now on all that have not hung up, and forgets those that have ended.</summary>
    public void Fence()
    {
        lock (_lock)
        {
            if (!Directory.Exists(waiting))
            {
                return;
            }

            _ = Directory.CreateDirectory(stale);
            foreach (string file in FilesIn(waiting))
            {
                File.Move(file, Path.Combine(stale, Path.GetFileName(file)), overwrite: true);
            }

            Directory.Delete(waiting);
            Array.ForEach(Array.FindAll(FilesIn(stale), file => RunningOf(file) is null), File.Delete);
        }
    }

    private static bool IsAmong(string[] names, string[] programs) =>
        names.Any(name => programs.Any(one => name.StartsWith(one, StringComparison.Ordinal)));

    private static string PrefixOf(HostProcess process) => $"{process.Id}-{process.StartTicks}-";

    private static string[] FilesIn(string folder) =>
        Directory.Exists(folder) ? Directory.GetFiles(folder) : [];

    private static int? RunningOf(string file)
    {
        string name = Path.GetFileName(file);
        if (name.StartsWith(PrefixOf(Unseen), StringComparison.Ordinal))
        {
            return Unseen.Id;
        }

        HostProcess? process =
            int.TryParse(name.Split('-')[0], provider: null, out int id) ? HostProcess.Of(id) : null;
        return process?.Runs() == true && name.StartsWith(PrefixOf(process), StringComparison.Ordinal)
            ? id : null;
    }

    private bool IsOfSocket(string file) => file.EndsWith(_socketHash, StringComparison.Ordinal);

    private bool TryKeep(ConnectionContext connection, string path, bool isQemu)
    {
        try
        {
            _ = Directory.CreateDirectory(waiting);
            File.WriteAllBytes(path, []);
            _connected[connection] = (path, isQemu);
            return true;
        }
        catch (IOException)
        {
            // Without its file it could return unnoticed. It will try again.
            return false;
        }
    }
}
