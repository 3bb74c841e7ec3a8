using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Frontend.Ublk;
using Ublk.Node.Volumes.Nvme;
using Ublk.Replication.Runtime;
using Ublk.Wire.Ids;

namespace Ublk.Node.Volumes;

/// <summary>What all attachments of a node share.</summary>
internal sealed record VolumeServices
{
    private static readonly TimeSpan s_askLimit = TimeSpan.FromMilliseconds(300);

    private SharedRead? _reads;

    public required NodeId Node { get; init; }

    /// <summary>The current and earlier runs of the daemon.</summary>
    public required NodeLives Lives { get; init; }

    /// <summary>Identifies this run of the daemon.</summary>
    public ulong Nonce => Lives.Nonce;

    public required IClusterMetadata Metadata { get; init; }

    public required AddressBook Addresses { get; init; }

    /// <summary>This node's current address; null if it was removed.</summary>
    public string? Address => Metadata.State.Node(Node.Value) is { } node ? Addresses.Of(node).Address : null;

    public required NodeLoops Loops { get; init; }

    public required NodeReplicas Replicas { get; init; }

    public required NvmeVolumes Nvme { get; init; }

    /// <summary>The ublk driver; null if the kernel has none.</summary>
    public required IUblkDriver? Driver { get; init; }

    /// <summary>Whether it can create block devices, of ublk or else of the kernel's NBD client.</summary>
    public required bool HasDevices { get; init; }

    /// <summary>Holds the files that last until reboot.</summary>
    public required VolumeRunDirectory Run { get; init; }

    /// <summary>Bytes for the payload of the host's writes, for each attached volume.</summary>
    public required long WindowBytes { get; init; }

    /// <inheritdoc cref="ClusterVolumeOptions.Backlog"/>
    public BacklogBudget? Backlog { get; init; }

    /// <summary>How long a short write may wait before it is sent to a spare replica.</summary>
    public required TimeSpan BatchDelay { get; init; }

    public required ControlOptions Control { get; init; }

    /// <summary>The operator's hook program.</summary>
    public required VolumeHook Hook { get; init; }

    public required RecentEvents Events { get; init; }

    public required ILogger Log { get; init; }

    public required TimeProvider Time { get; init; }

    /// <summary>Publishes a volume event and logs it.</summary>
    /// <param name="kind">The event kind, in kebab-case.</param>
    public void Tell(string volume, EventKind kind, string text) => Log.Tell(Events, volume, kind, text);

    /// <summary>
    /// The metadata for a volume that begins here. Replicas know whether another node was given it, but only
    /// the metadata knows of a forced detach with no new writer. Devices do not wait for a leader.
    /// </summary>
    public async Task<ClusterState> AskAsync(CancellationToken ending)
    {
        Task<ClusterState?> read = LazyInitializer
            .EnsureInitialized(ref _reads, () => new(() => TryReadAsync(s_askLimit, CancellationToken.None)))
            .NextAsync();
        await ((Task)read).WaitAsync(ending).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return (read.IsCompleted ? await read : null) ?? Metadata.State;
    }

    /// <summary>The current metadata; null if no leader has answered in time.</summary>
    public async Task<ClusterState?> TryReadAsync(TimeSpan limit, CancellationToken ending)
    {
        using var late = new CancellationTokenSource(limit, Time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(late.Token, ending);
        try
        {
            return await Metadata.ReadAsync(both.Token);
        }
        catch (Exception failure) when (failure is MetadataException or OperationCanceledException)
        {
            return null;
        }
    }

    /// <summary>
    /// Waits for a change of one volume or of the nodes. A step wakes the volume's loop several times, which
    /// the changes of other volumes must not cause.
    /// </summary>
    public async Task UntilConcernedAsync(string name, ClusterState seen, CancellationToken cancellationToken)
    {
        VolumeRecord? volume = seen.Volume(name);
        ClusterState state = seen;
        while (ReferenceEquals(state.Volume(name), volume) && ReferenceEquals(state.Nodes, seen.Nodes))
        {
            state = await Metadata.ChangedAsync(state.Revision, cancellationToken);
        }
    }
}
