using Microsoft.Extensions.Logging;
using Ublk.Frontend.Ublk;
using Ublk.Node.Contracts;
using Ublk.Node.Identity;
using Ublk.Node.Metadata;
using Ublk.Wire.Ids;

namespace Ublk.Node.Volumes;

/// <summary>What all attachments of a node share.</summary>
internal sealed record VolumeServices
{
    public required NodeId Node { get; init; }

    /// <summary>This life of the daemon, and those before it.</summary>
    public required NodeLives Lives { get; init; }

    /// <summary>This life of the daemon.</summary>
    public ulong Nonce => Lives.Nonce;

    public required IClusterMetadata Metadata { get; init; }

    public required NodeLoops Loops { get; init; }

    public required NodeReplicas Replicas { get; init; }

    /// <summary>The ublk driver; null where the kernel has none.</summary>
    public required IUblkDriver? Driver { get; init; }

    /// <summary>Where what does not outlive the boot is kept.</summary>
    public required VolumeRunDirectory Run { get; init; }

    /// <summary>Bytes for the payload of the host's writes, for each attached volume.</summary>
    public required long WindowBytes { get; init; }

    /// <summary>Numbers of buffers on any loop, for NBD services.</summary>
    public BufferNumbers Numbers { get; } = new();

    /// <summary>The operator's program that is told of volumes.</summary>
    public required VolumeHook Hook { get; init; }

    public required RecentEvents Events { get; init; }

    public required ILogger Log { get; init; }

    public required TimeProvider Time { get; init; }

    /// <summary>Something has happened to a volume: an event, and a record of the log.</summary>
    /// <param name="volume">Its name.</param>
    /// <param name="kind">Names the kind of it, kebab-case.</param>
    /// <param name="text">For people.</param>
    public void Tell(string volume, string kind, string text) => Log.Tell(Events, volume, kind, text);
}

/// <summary>
/// Numbers of groups of provided buffers on loops, of which each is in use once. Any thread.
/// </summary>
internal sealed class BufferNumbers
{
    // The first is that of the sessions with other nodes.
    private const ushort First = 2;

    private readonly Lock _lock = new();
    private readonly SortedSet<ushort> _returned = [];
    private ushort _next = First;

    /// <summary>One that nobody has.</summary>
    public ushort Rent()
    {
        lock (_lock)
        {
            if (_returned.Count == 0)
            {
                return _next++;
            }

            ushort number = _returned.Min;
            _ = _returned.Remove(number);
            return number;
        }
    }

    /// <summary>Nobody has it any more.</summary>
    /// <param name="number">The number.</param>
    public void Return(ushort number)
    {
        lock (_lock)
        {
            _ = _returned.Add(number);
        }
    }
}
