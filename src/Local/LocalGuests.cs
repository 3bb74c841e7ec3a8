using System.Security.Cryptography;
using System.Text;
using Ublk.Common;
using Ublk.Frontend.Nbd;
using Ublk.Replication.Store;
using Ublk.Uring;

namespace Ublk.Local;

/// <summary>
/// The <see cref="NbdGuests"/> of servers without a daemon. A guest may go on only if its socket offers the
/// same as before, and no other server has written that meanwhile. Each socket has a file of what it offers.
/// </summary>
internal sealed class LocalGuests
{
    private const string OfferSuffix = ".offer";

    private readonly string? _root;
    private readonly string? _folder;
    private readonly NbdGuests? _own;

    /// <summary>Changes nothing yet.</summary>
    /// <param name="socket">The unix socket of this server; null for none.</param>
    public LocalGuests(RunDirectory run, string? socket)
    {
        string? ofUser = Environment.GetEnvironmentVariable("XDG_RUNTIME_DIR") is ['/', ..] directory
            ? Path.Combine(directory, "qublk-guests") : null;
        _root = new[] { run.GuestsDirectory, ofUser }.FirstOrDefault(
            root => root is not null && PathStatus.WriteRefusalOf(MountInfo.NearestTo(root)) is null);
        if (_root is not null && socket is not null)
        {
            string path = Path.GetFullPath(socket);
            byte[] hash = SHA256.HashData(Encoding.UTF8.GetBytes(path));
            _folder = Path.Combine(_root, Convert.ToHexStringLower(hash));
            _own = GuestsIn(_folder, path);
        }
    }

    public INbdGate? Gate => _own;

    /// <summary>Fences whom this server makes stale. Call once it is sure to serve.</summary>
    public void Begin(IReadOnlyList<(string Name, LocalOptions Served)> exports)
    {
        string usual = $"={SubjectOf(exports[0].Served)}";
        Begin(
            [.. exports.Select(one => $"{one.Name}={SubjectOf(one.Served)}").Prepend(usual)],
            exports.SelectMany(one => KeysOf(one.Served)),
            [.. exports.Where(one => !one.Served.ReadOnly).SelectMany(one => KeysOf(one.Served))]);
        if (exports.Any(one => one.Served.AcceptsRollback))
        {
            Fence();
        }
    }

    /// <summary>The same for a server of something that never changes.</summary>
    public void Begin(string offer) => Begin([$"={offer}"], [], []);

    /// <summary>Fences this server's own guests.</summary>
    public void Fence() => _own?.Fence();

    /// <summary>After the server has stopped: forgets its offer, unless a guest waits.</summary>
    public void End()
    {
        if (_own is { Waiting: null } && Directory.Exists(_root))
        {
            Fence();
            File.Delete(_folder + OfferSuffix);
        }
    }

    // A mirror stays the same when a disk is replaced, and memory does not outlive its server.
    private static string SubjectOf(LocalOptions served) => served.Target switch
    {
        LocalTargetKind.Image => LocalOptions.IdentityOf(served.Image),
        LocalTargetKind.Mirror => served.Images.Select(ReplicaStore.TryReadSuperblock).OfType<Superblock>()
            .Select(one => $"{one.Identity.Cluster} {one.Identity.Volume}").FirstOrDefault(""),
        _ => HexIds.NextText(),
    };

    private static IEnumerable<string> KeysOf(LocalOptions served) =>
        served.Files.Select(LocalOptions.IdentityOf).Append(SubjectOf(served));

    private NbdGuests GuestsIn(string folder, string? socket) => new(
        folder, Path.Combine(_root!, "stale"), socket,
        process => Output.Note($"qublk: {NbdGuests.RefusalOf(process, "this export")}"));

    // The file has a line NAME=SUBJECT for each export and for the default, and one for each of their keys.
    private void Begin(string[] offers, IEnumerable<string> keys, string[] written)
    {
        string own = _folder + OfferSuffix;
        if (_folder is not null)
        {
            _ = Directory.CreateDirectory(
                _root!, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
            string[] lines = string.Join('\n', offers.Concat(keys)).Split('\n');
            if (LinesOf(own).Except(lines, StringComparer.Ordinal).Any(line => line.Contains('=')))
            {
                Fence();
            }

            WholeFile.Write(own, string.Join('\n', lines));
        }

        foreach (string other in Directory.Exists(_root) ? Directory.GetFiles(_root, $"*{OfferSuffix}") : [])
        {
            if (other != own && LinesOf(other).Intersect(written, StringComparer.Ordinal).Any())
            {
                GuestsIn(other[..^OfferSuffix.Length], socket: null).Fence();
            }
        }

        static string[] LinesOf(string path) => WholeFile.Read(path)?.Split('\n') ?? [];
    }
}
