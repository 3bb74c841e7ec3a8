using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;

namespace Ublk.Node.Operations;

/// <summary>
/// A named claim on the temporary attachment of a volume, whoever makes it. The last holder detaches it, or
/// the planner if that one dies. An operator's attach takes it from all holders.
/// </summary>
internal sealed class WriterLease : IAsyncDisposable
{
    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(50);

    // An attachment that has gone may have made way for an operator's, which must not be raced.
    private static readonly TimeSpan s_yield = TimeSpan.FromSeconds(1);

    private readonly ClusterAccess _cluster;
    private readonly VolumeRecord _volume;
    private readonly AttachmentHold _hold;
    private readonly List<uint> _failed = [];
    private bool _hasAttached;

    /// <param name="holder">Names the work, as in "a snapshot".</param>
    public WriterLease(ClusterAccess cluster, VolumeRecord volume, string holder)
    {
        (_cluster, _volume, _hold) = (cluster, volume, new AttachmentHold(volume.Id, holder));
        cluster.Node.Work.Hold(_hold);
    }

    /// <summary>Attaches the volume, unless somebody else does so first.</summary>
    /// <param name="host">Null to choose one.</param>
    public async Task AttachAsync(NodeRecord? host = null)
    {
        if (_hasAttached || _volume.Attachment is not null)
        {
            await Task.Delay(s_yield, _cluster.Time);
        }

        ObservedCluster observed = await _cluster.ReadForAsync(_volume.Name, CancellationToken.None);
        if (ClusterAccess.NewestOf(_volume, observed.State) is not { Attachment: null } volume)
        {
            return;
        }

        _hasAttached = true;
        NodeRecord next = host ?? observed.NextHost(volume, null, failed: _failed);
        try
        {
            _ = await _cluster.TryAttachWriterAsync(observed, volume, next, default);
        }
        catch (CommandException failure) when (failure.Code == ExitCode.TimedOut && host is null &&
            _failed.Count == 0 && observed.LagOf(volume).MayAttach &&
            observed.NextHost(volume, null, failed: [next.Id]).Id != next.Id)
        {
            // Enough replicas answer here, so that host may have a broken link. Somebody waits for the
            // result, so only one more is tried.
            _failed.Add(next.Id);
            await AttachAsync();
        }
    }

    /// <summary>Provides a writer until a condition holds; false if it does not within the limit.</summary>
    public async Task<bool> UntilAsync(
        Func<ObservedCluster, VolumeRecord, bool> holds, TimeSpan limit, CancellationToken ended = default)
    {
        for (long start = _cluster.Time.GetTimestamp(); _cluster.Time.GetElapsedTime(start) < limit;)
        {
            ObservedCluster observed = await _cluster.LookAtAsync(_volume.Name);
            VolumeRecord volume = ClusterAccess.NewestOf(_volume, observed.State);
            if (holds(observed, volume))
            {
                return true;
            }

            if (volume.Attachment is null)
            {
                await AttachAsync();
            }

            await Task.Delay(s_lookPause + (_cluster.Time.GetElapsedTime(start) / 20), _cluster.Time, ended);
        }

        return false;
    }

    /// <summary>The node that serves the volume.</summary>
    public async Task<NodeRecord> WriterAsync(TimeSpan limit, CancellationToken ended)
    {
        NodeRecord? host = null;
        bool IsServed(ObservedCluster observed, VolumeRecord volume)
        {
            host = observed.State.Node(volume.Attachment?.Node ?? 0);
            return observed.AttachmentOf(volume) is { Stage: PrimaryStage.Serving };
        }

        return await UntilAsync(IsServed, limit, ended) ? host!
            : throw new CommandException(ExitCode.TimedOut, $"volume {_volume.Name} is not served");
    }

    public async ValueTask DisposeAsync()
    {
        _cluster.Node.Work.Release(_hold);
        if (_hasAttached ||
            _cluster.Metadata.State.VolumeWithId(_volume.Id)?.Attachment is { IsTemporary: true })
        {
            await EndIfUnheldAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task EndIfUnheldAsync()
    {
        ObservedCluster observed = await _cluster.ReadForAsync(_volume.Name, CancellationToken.None);
        VolumeRecord volume = ClusterAccess.NewestOf(_volume, observed.State);
        if (!observed.HoldersOf(volume).Any() && !observed.State.Jobs.Any(job => job.Concerns(volume)))
        {
            await _cluster.ReleaseAsync(volume.Name, CancellationToken.None);
        }
    }
}

/// <summary>The leases of one holder on a group of volumes. One caller at a time.</summary>
internal sealed class WriterLeases(ClusterAccess cluster, string holder)
{
    private readonly Dictionary<string, WriterLease> _leases = new(StringComparer.Ordinal);

    public WriterLease Of(VolumeRecord volume) =>
        _leases[volume.Id] = _leases.GetValueOrDefault(volume.Id) ?? new(cluster, volume, holder);

    public Task DisposeAsync() => Task.WhenAll(_leases.Values.Select(lease => lease.DisposeAsync().AsTask()));
}
