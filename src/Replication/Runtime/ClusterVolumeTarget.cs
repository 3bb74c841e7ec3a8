using Ublk.Replication.Primary;
using Ublk.Replication.Runtime.Relaying;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <summary>
/// A cluster volume that is attached to this node. The cluster's metadata supply its epochs and
/// configurations. Reads go to this node's replica where there is one.
/// </summary>
public sealed partial class ClusterVolumeTarget : VolumeTarget
{
    private readonly ClusterVolumeOptions _options;
    private readonly ServedReplica? _local;
    private readonly VolumePlace[] _places = new VolumePlace[ReplicaMask.Places];
    private readonly TimeProvider _time;
    private bool _arePeersClosed;

    private ClusterVolumeTarget(
        ClusterVolumeOptions options, ServedReplica? local, Loop loop, PayloadPool pool, TimeProvider time)
        : base(
            loop, pool, local, LimitsOf(options.BlockBytes, options.AnnouncesPages, options.MaxRequests),
            ReplicaMask.Places, options.Contention)
    {
        _options = options;
        _local = local;
        _time = time;
        _configuration = options.Configuration;
        _wantedBytes = options.SizeBytes;
        _hadLeaseAt = Now;
        SizeBytes = options.SizeBytes;
        _ = local?.IsOfHost = true;
        for (int place = 0; place < _places.Length; place++)
        {
            _places[place] = place < options.Places.Count ? options.Places[place] : s_nobody;
            Links[place] = LinkTo(_places[place]);
        }
    }

    /// <summary>Why the writer has no epoch; null when it has one.</summary>
    public string? Problem { get; private set; }

    /// <summary>The sequence of the last operation; 0 before the volume is served.</summary>
    public ulong LastSequence => (Volume?.Window.Next ?? 1) - 1;

    /// <summary>Whether a stop would wait for this node's replica, which has requests of the host.</summary>
    public bool WaitsForLocal =>
        _local?.Replica.Driver is { } driver && (driver.Holds(Memory.Host!) || driver.IsReadByHost);

    internal WriteRelay Relay => Writer.Relay;

    private protected override bool MayRest => true;

    private protected override bool IsQuiet => _arePeersClosed && !WaitsForLocal;

    /// <summary>Connects to all replicas and begins to claim the volume.</summary>
    /// <param name="loop">The loop; the caller is its thread.</param>
    /// <param name="pool">Holds the payload of writes: at least 8 MiB, for this volume alone.</param>
    /// <exception cref="InvalidOperationException">The volume is attached to this node already.</exception>
    public static ClusterVolumeTarget Create(
        ClusterVolumeOptions options, Loop loop, PayloadPool pool, TimeProvider time)
    {
        ServedReplica? local = options.Places.FirstOrDefault(place => place.Local is not null)?.Local;
        if (local?.Memory.Host is not null)
        {
            throw new InvalidOperationException($"volume {options.Volume} is attached here already");
        }

        var volume = new ClusterVolumeTarget(options, local, loop, pool, time);
        volume.Start(local?.Replica, options.Tick, options.StopLimit, options.Backlog);
        volume.Writer.HasRemoteHostWritten = options.HasRemoteHostWritten;
        for (int place = 0; place < volume.Links.Length; place++)
        {
            (volume.Links[place] as PeerLink)?.Start(place, volume.Writer);
        }

        return volume;
    }

    /// <summary>Whether another writer may have written since an earlier epoch. Only once served.</summary>
    public bool WasWrittenSince(Epoch earlier) => Primary.WasWrittenSince(earlier);

    private protected override LocalReplica? LocalAt(int place) => _places[place].Local?.Replica;

    private protected override void OnTick()
    {
        foreach (IReplicaLink link in Links)
        {
            (link as PeerLink)?.OnTick();
        }

        Relay.OnTick(Volume?.Replicas, Now);
        StepExclusion();
        UpdateStatus();
    }

    private protected override void AskForEpoch(Epoch above)
    {
        (Exclusion? exclusion, Epoch promised, Epoch next) = (_exclusion, Epoch, default);
        _exclusion = null;
        AskLog(
            async () =>
            {
                if (exclusion is not null)
                {
                    await _options.Log!.ProposeAsync(promised, exclusion).ConfigureAwait(false);
                }

                next = await _options.NextEpoch(above).ConfigureAwait(false);
            },
            () => OnEpoch(next), OnNoEpoch);
    }

    private protected override void CloseReplicas()
    {
        Writer.CloseAll(CloseReason.Done, "the volume is detached");
        Task peers = Task.WhenAll(
            Links.OfType<PeerLink>().Select(peer => peer.DisposeAsync().AsTask()).Append(_leaving));
        Background.Start("closing of a volume's connections", EndAfterAsync(peers));
    }

    private async Task EndAfterAsync(Task peers)
    {
        await peers.ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        _ = Loop.Post(() =>
        {
            _arePeersClosed = true;
            EndIfQuiet();
        });
    }

    private protected override void ReleaseMemory()
    {
        Turn.Remove(Writer);
        _local?.Replica.Driver?.Forget(Memory.Host!);
        Memory.Host = null;
        if (_local is { } local)
        {
            local.LeaveHost();
        }
        else
        {
            Memory.Free();
        }
    }

    private IReplicaLink LinkTo(VolumePlace place)
    {
        if (place.Local is { } local)
        {
            return new LocalLink(local.Replica, Memory);
        }

        if (place.Peer is { } peer)
        {
            return new PeerLink(peer, Loop, Turn, Memory, _time)
            {
                Replica = (_options.Volume, place.Member?.Replica ?? default), OnReachable = ConnectAll,
            };
        }

        return NoLink.Instance;
    }

    private void OnNoEpoch(string problem)
    {
        Problem = problem;
        RetryLater();
    }

    private void OnEpoch(Epoch epoch)
    {
        Problem = null;
        AdoptTerms();
        Begin(new PrimaryOptions
        {
            Volume = _options.Volume,
            Epoch = epoch,
            Writer = _options.Writer,
            Former = _options.Former,
            Configuration = _configuration,
            Degrading = _degrading,
            DegradeTimes = _options.DegradeTimes,
            Suspects = Writer.HasBegun ? Primary.Suspects : default,
            Members = [.. _places.Select(place => place.Member)],
            Local = Array.FindIndex(_places, place => place.Local is not null),
            SizeBytes = _wantedBytes,
            BlockBytes = _options.BlockBytes,
            LeaseMs = _options.LeaseMs,
            Network = _options.Contention.Network,
            Serving = Serving with
            {
                AcknowledgesDurable = _options.AcknowledgesDurable,
                OnQuorumLoss = _options.OnQuorumLoss,
                BacklogLimit = _options.Backlog is null ? 0 : Serving.SilenceLimit,
                BatchDelay = (long)_options.BatchDelay.TotalNanoseconds,
            },
        });
    }
}
