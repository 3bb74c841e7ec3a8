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

    /// <summary>What the daemon itself has written, or begun to.</summary>
    long FilledBytes { get; }

    /// <summary>Keeps a rollback and the rounds of a standby from writing at the same time.</summary>
    SerialQueue OwnWrites { get; }

    Task<AttachmentReport> ReportAsync();

    Task<TimeSpan> LeaseLeftAsync();

    Task<StreamPoint> PositionAsync(bool holds);

    Task<bool> ReleaseAsync(StreamPoint held);

    Task ConfirmAsync(StreamPoint cut, CancellationToken ended);

    Task AwaitReplicasAsync();

    /// <summary>Drops the result of the last scrub, because a restore has replaced the data.</summary>
    void ForgetScrub();

    Task<BlockStatus> SubmitAsync(
        BlockOperation operation, ByteRange range, Memory<byte> bytes, TimeSpan limit,
        CancellationToken cancellationToken);
}
