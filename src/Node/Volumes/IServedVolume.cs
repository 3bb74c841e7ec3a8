using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Volumes;

/// <summary>What cuts, services and the daemon's own writes need of a <see cref="ServedVolume"/>.</summary>
internal interface IServedVolume
{
    string Name { get; }

    string Id { get; }

    bool IsServed { get; }

    bool IsForService { get; }

    string? Loss { get; }

    long FilledBytes { get; }

    SerialQueue OwnWrites { get; }

    Task<AttachmentReport> ReportAsync();

    Task<TimeSpan> LeaseLeftAsync();

    Task<StreamPoint> PositionAsync(bool holds);

    Task<bool> ReleaseAsync(StreamPoint held);

    Task ConfirmAsync(StreamPoint cut, CancellationToken ended);

    Task AwaitReplicasAsync();

    Task<BlockStatus> SubmitAsync(
        BlockOperation operation, ByteRange range, Memory<byte> bytes, TimeSpan limit,
        CancellationToken cancellationToken);
}
