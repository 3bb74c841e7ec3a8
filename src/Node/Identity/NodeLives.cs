using System.Globalization;
using System.Text;
using Ublk.Node.Common;
using Ublk.Replication.Store;

namespace Ublk.Node.Identity;

/// <summary>
/// The lives of a node's daemon since the host has booted: this one, and those that are known to be dead,
/// because each of them held the lock of the directory that this one holds now. Replicas need not wait for
/// what they have granted to a dead one. Another boot knows nothing: the directory may have been copied to
/// another host, where the former life goes on.
/// </summary>
internal sealed class NodeLives
{
    private const int MaxKept = 1000;
    private const UnixFileMode Mode = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    private readonly HashSet<ulong> _dead;

    private NodeLives(ulong nonce, HashSet<ulong> dead)
    {
        Nonce = nonce;
        _dead = dead;
    }

    /// <summary>This life, random: 1 to 2^63 − 1.</summary>
    public ulong Nonce { get; }

    /// <summary>A life begins.</summary>
    /// <param name="directory">The node's, which this process holds.</param>
    public static NodeLives Begin(NodeDirectory directory) =>
        Begin(directory.LivesPath, SystemBoot.Of(directory.Root).Boot.ToString());

    /// <summary>Whether a life is known to be over.</summary>
    /// <param name="nonce">Which.</param>
    public bool IsDead(ulong nonce) => _dead.Contains(nonce);

    /// <summary>A life begins.</summary>
    /// <param name="path">Where lives are kept: the boot, and one after the other.</param>
    /// <param name="boot">This boot.</param>
    internal static NodeLives Begin(string path, string boot)
    {
        ulong nonce = HexIds.NextNonce();
        string[] lines = File.Exists(path) ? File.ReadAllLines(path) : [];
        string[] former = lines.Length > 0 && lines[0] == boot ? lines[1..] : [];
        string own = nonce.ToString("x16", CultureInfo.InvariantCulture);
        string[] kept = [boot, .. former.TakeLast(MaxKept), own];
        try
        {
            DurableFile.Replace(path, Encoding.ASCII.GetBytes(string.Join('\n', kept) + '\n'), Mode);
        }
        catch (IOException)
        {
            // A full disk keeps no daemon from serving what is on it. The next life does not know that this
            // one is dead, and waits for what was granted to it.
        }

        return new NodeLives(nonce, [.. former.Select(LifeIn).Where(life => life != 0)]);
    }

    private static ulong LifeIn(string line) => ulong.TryParse(
        line, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out ulong life) ? life : 0;
}
