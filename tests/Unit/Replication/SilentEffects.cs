using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Tests.Unit.Replication;

/// <summary>A volume's driver that sends nothing and allocates nothing; the test gives the answers.</summary>
internal sealed class SilentEffects : IVolumeEffects, IBlockCompletion
{
    public int CompletedCount { get; private set; }

    public long AlarmAt { get; private set; } = long.MaxValue;

    public ReplicaMask Corked { get; private set; }

    public ulong LastRead { get; private set; }

    public ulong HeldAbove { get; private set; } = ulong.MaxValue;

    public long BudgetBytes { get; set; }

    public long BorrowedBytes { get; private set; }

    public void SendOperation(int replica, in WindowOperation operation, ulong committed)
    {
    }

    public void SendFlush(int replica, ulong through)
    {
    }

    public bool CanAllSync => true;

    public void SendSync(int replica, ulong through)
    {
    }

    public void SetAlarm(long at) => AlarmAt = at;

    public void Cork(ReplicaMask replicas) => Corked = replicas;

    public void HoldAbove(int replica, ulong sequence) => HeldAbove = sequence;

    public long Borrow(long bytes) => BorrowedBytes = Math.Min(bytes, BudgetBytes);

    public void CopyFirst(long offsetBytes, long lengthBytes, CopyWaiter waiter)
    {
    }

    public void SendHeartbeat(int replica, long sentAt, ulong acknowledged, ulong committed)
    {
    }

    public bool CanReadLocally(long offsetBytes, long lengthBytes) => true;

    public bool CanReadDirectly(long offsetBytes, in IoBuffer buffer) => true;

    public void ReadLocally(ulong read, long offsetBytes, in IoBuffer buffer) => LastRead = read;

    public void ReadFromPeer(
        int replica, ulong read, long offsetBytes, in IoBuffer buffer, ulong acknowledged)
    {
    }

    public void LeaveStream(int replica, LeaveReason reason)
    {
    }

    public void ReleasePayload(in IoBuffer payload)
    {
    }

    public void Ended(VolumeStage stage)
    {
    }

    public void OnBlockCompleted(ulong token, BlockStatus status)
    {
        CompletedCount += status == BlockStatus.Ok ? 1 : 0; // An assertion would allocate.
    }
}
