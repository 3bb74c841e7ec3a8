using System.Buffers;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Volumes;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Replication.Snapshots;
using Ublk.Wire;

namespace Ublk.Node.Snapshots.Refills;

/// <summary>One volume of a <see cref="Refill"/>, with its writer on this node.</summary>
internal sealed class RefillTarget : IDisposable
{
    private static readonly TimeSpan s_readyLimit = TimeSpan.FromSeconds(30);

    private readonly ClusterAccess _cluster;
    private readonly IServedVolume _served;
    private readonly VolumeRecord _volume;
    private readonly RestoredVolume _writer;
    private IReadOnlyList<ByteRange>? _paged;

    private RefillTarget(ClusterAccess cluster, IServedVolume served, VolumeRecord volume)
    {
        (_cluster, _served, _volume) = (cluster, served, volume);
        _writer = new(cluster, served, volume, _ => IsWanted);
    }

    public string Name => _volume.Name;

    /// <summary>False once it has ended, or another restore has replaced it.</summary>
    public bool IsWanted =>
        _cluster.Metadata.State.VolumeWithId(_volume.Id) is { IsPaused: false } now && now.Restore == Restore;

    private RestoreRecord Restore => _volume.Restore!;

    public static CommandException TakenOver() => new(ExitCode.Busy, "other work has taken the volume over");

    /// <param name="over">Until then, the daemon's other writes to the volume wait.</param>
    public static async Task<RefillTarget> OpenAsync(
        ClusterAccess cluster, VolumeRecord volume, WriterLease lease, Task over, CancellationToken ended)
    {
        // A writer that has failed a request may have lost earlier ones.
        NodeRecord own = cluster.Metadata.State.Node(cluster.Node.Identity.Node)!;
        await cluster.ReleaseAsync(volume.Name, ended);
        await lease.AttachAsync(own);
        static bool IsReady(ObservedCluster observed, VolumeRecord now) =>
            observed.AttachmentOf(now) is { Stage: PrimaryStage.Serving } &&
            now.Replicas.Any(replica => observed.PlaceOf(now, replica)?.Stage == ReplicaStage.InSync);
        if (!await lease.UntilAsync(IsReady, s_readyLimit, ended))
        {
            throw new CommandException(ExitCode.TimedOut,
                $"volume {volume.Name} is not served", $"see 'qublk volume explain {volume.Name}'");
        }

        IServedVolume served = cluster.Node.Served(volume.Name, volume.Id);
        Background.Start("hold of a refill", served.OwnWrites.RunAsync(() => over), CancellationToken.None);
        return new(cluster, served, volume);
    }

    /// <summary>As the ranges of a reading that knows no changes.</summary>
    public async Task<RangePage> RangesAsync(RangeRequest request, CancellationToken ended)
    {
        if (request is { FromBytes: 0, Since: null })
        {
            // A hole on only some replicas may be damage.
            _paged = (await _writer.AskPresentAsync(cut => cut.DataAsync(ended), ended))
                .Aggregate(DataRanges.Union);
        }

        return RangePage.Of(request.Since is null ? _paged : null, request.FromBytes);
    }

    /// <summary>Writes the blocks that differ. It copies the bytes before it returns.</summary>
    public async Task<bool> PutAsync(long offsetBytes, ReadOnlyMemory<byte> bytes)
    {
        RestoreRequests.RequireBlocks(_volume, offsetBytes, bytes.Length);
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(bytes.Length);
        bytes.CopyTo(lent.Memory);
        await ((IRestoredVolume)_writer).PutAsync(offsetBytes, lent.Memory[..bytes.Length], Restore.IsFull);
        return true;
    }

    public async Task SaveAsync(CancellationToken ended)
    {
        await _writer.FlushAsync();
        _served.ForgetScrub();
        await _cluster.RecordSpanAsync(_served, _volume, ended);
    }

    public async Task FinishAsync()
    {
        _ = await _cluster.ExecuteAsync(new EndRestore(Restore.Id, Problem: null), CancellationToken.None);
        if (_cluster.Metadata.State.VolumeWithId(_volume.Id)
            is not { Restore: null, Restored: [.., var last] } || last.Restore?.Id != Restore.Id)
        {
            throw TakenOver();
        }
    }

    public void Dispose() => _writer.Dispose();
}
