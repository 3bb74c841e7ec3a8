using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Frontend.Nvme;
using Ublk.Replication.Runtime;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Volumes.Nvme;

/// <summary>
/// The subsystems of a node. Each exists while a connection or the volume's writer uses it, and keeps the
/// volume on one loop meanwhile. Any thread.
/// </summary>
/// <param name="isOn">Whether the node serves NVMe/TCP.</param>
internal sealed class NvmeVolumes(INodeMetadata metadata, NodeLoops loops, bool isOn)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, (NvmeVolume Volume, int Users)> _volumes =
        new(StringComparer.Ordinal);

    public bool IsOn => isOn;

    public bool HasLeader => metadata.Leader is not null;

    public NvmeVolume[] All
    {
        get
        {
            lock (_lock)
            {
                return [.. _volumes.Values.Select(one => one.Volume)];
            }
        }
    }

    /// <inheritdoc cref="NodeReport.NvmePaths"/>
    public IReadOnlyList<NvmePathReport>? Report(ReportScope? only = null)
    {
        lock (_lock)
        {
            return !isOn ? null :
            [
                .. _volumes.Where(one => only is null || one.Key == only.Volume)
                    .Select(one => one.Value.Volume.Report()).OfType<NvmePathReport>(),
            ];
        }
    }

    public NvmeVolume Hold(VolumeRecord record)
    {
        lock (_lock)
        {
            (NvmeVolume? volume, int users) = _volumes.GetValueOrDefault(record.Id);
            volume ??= new NvmeVolume(metadata, record, loops.AssignLoop(VolumePlaces.IdOf(record)));
            _volumes[record.Id] = (volume, users + 1);
            return volume;
        }
    }

    public void Release(NvmeVolume volume)
    {
        lock (_lock)
        {
            int users = _volumes[volume.Id].Users - 1;
            _volumes[volume.Id] = (volume, users);
            if (users == 0)
            {
                _ = _volumes.Remove(volume.Id);
                volume.Seat.Dispose();
            }
        }
    }
}

/// <summary>The last attempt of a second machine to connect to a volume's writer.</summary>
internal sealed record NvmeRefusal(string Address, long Timestamp);

/// <summary>Shows a subsystem what this node's metadata says of its volume.</summary>
internal sealed class NvmeVolume : INvmeVolume
{
    private readonly INodeMetadata _metadata;
    private VolumeRecord _record;
    private NvmeExport? _export;

    public NvmeVolume(INodeMetadata metadata, VolumeRecord record, LoopSeat seat)
    {
        (_metadata, _record, _export, Seat) = (metadata, record, ExportOf(record), seat);
        Subsystem = new NvmeSubsystem(this);
    }

    public string Id => _record.Id;

    public string Name => _record.Name;

    /// <summary>Null unless a machine was refused lately.</summary>
    public NvmeRefusal? Refusal { get; set; }

    /// <inheritdoc cref="NvmeView.SecretRefusal"/>
    public NvmeSecretRefusal? SecretRefusal { get; set; }

    /// <summary>The last sighting that the metadata has had.</summary>
    public NvmeSighting? RecordedSighting { get; set; }

    public LoopSeat Seat { get; }

    public Loop Loop => Seat.Home.Loop;

    public NvmeSubsystem Subsystem { get; }

    bool INvmeVolume.IsCurrent => _metadata.Leader is not null;

    NvmeExport? INvmeVolume.Export
    {
        get
        {
            ClusterState state = _metadata.State;
            if (!ReferenceEquals(state.Volume(_record.Name), _record))
            {
                VolumeRecord? record = state.VolumeWithId(Id);
                (_record, _export) = (record ?? _record, ExportOf(record));
            }

            return _export;
        }
    }

    public NvmePathReport? Report() => Subsystem.Path switch
    {
        null => null,
        { IsFenced: true } path => new(Name, NvmePathState.Fenced, path.KeepAliveMs, path.Source),
        { IsOptimized: true } path => new(Name, NvmePathState.Optimized, path.KeepAliveMs, path.Source),
        var path => new(Name, NvmePathState.Inaccessible, path.KeepAliveMs, path.Source),
    };

    private static NvmeExport? ExportOf(VolumeRecord? volume)
    {
        if (volume?.NvmeExport() is not { } export)
        {
            return null;
        }

        BlockLimits limits =
            VolumeTarget.LimitsOf(
                volume.BlockBytes, volume.WasCreatedWithChecksums, NvmeProtocol.QueueDepth) with
            {
                IsReadOnly = volume.Attachment!.IsReadOnly, HasVolatileCache = !export.IsWriteThrough,
            };
        return new NvmeExport(
            Guid.Parse(volume.Id), SerialNumbers.Of(volume), export.Host, export.Key, limits,
            export.Namespace, export.SizeBytes)
        {
            FencedNamespace = export.FencedNamespace ?? 0, Machine = export.Machine,
        };
    }
}
