using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Messages;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Primary;

/// <summary>Records what a writer sends to replicas; any other effect is an error.</summary>
internal sealed class SentMessages : IPrimaryEffects
{
    private readonly byte[] _head = new byte[MessageLimits.MaxListMessageBytes];

    /// <summary>All of it, in order.</summary>
    public List<SentMessage> All { get; } = [];

    /// <summary>Payload that was given back.</summary>
    public List<IoBuffer> Released { get; } = [];

    /// <summary>What differed still after a copy.</summary>
    public List<(int Place, int Region)> StillDiffering { get; } = [];

    /// <summary>What was sent since the last call.</summary>
    public SentMessage[] Take()
    {
        SentMessage[] taken = [.. All];
        All.Clear();
        return taken;
    }

    void IReplicaSender.Send<T>(int replica, in T message) => Add(replica, message, []);

    void IReplicaSender.Send<T>(int replica, in T message, in IoBuffer payload) =>
        Add(replica, message, payload.Span);

    void IPrimaryEffects.SendBytes<T>(int replica, in T message, ReadOnlySpan<byte> payload) =>
        Add(replica, message, payload);

    void IPrimaryEffects.Close(int replica, CloseReason reason, string text) => Assert.Fail(text);

    bool IPrimaryEffects.IsOpen(int replica) => true;

    void IPrimaryEffects.Cork(ReplicaMask replicas) => Assert.Fail("a batch");

    void IPrimaryEffects.HoldAbove(int replica, ulong sequence) => Assert.Fail("a backlog");

    long IPrimaryEffects.Borrow(long bytes) => 0;

    void IPrimaryEffects.LeftStream(LeaveReason reason) => Assert.Fail("a departure");

    void IPrimaryEffects.SetAlarm(long at) => Assert.Fail("an alarm");

    bool IPrimaryEffects.CanReadLocally(long offsetBytes, long lengthBytes) => false;

    bool IPrimaryEffects.CanReadDirectly(long offsetBytes, in IoBuffer buffer) => false;

    void IPrimaryEffects.Repaired(in ScrubDifference difference) => Assert.Fail("a repair");

    void IPrimaryEffects.ReadLocally(ulong read, long offsetBytes, in IoBuffer buffer) =>
        Assert.Fail("a read");

    void IPrimaryEffects.ReleasePayload(in IoBuffer payload) => Released.Add(payload);

    void IPrimaryEffects.StageChanged(PrimaryStage stage) => Assert.Fail("another stage");

    void IPrimaryEffects.StillDiffers(int replica, int region) => StillDiffering.Add((replica, region));

    void IPrimaryEffects.BlockLost(int replica, long offsetBytes) => Assert.Fail("a lost block");

    void IPrimaryEffects.Differs(in ScrubDifference difference) => Assert.Fail("a scrub");

    void IPrimaryEffects.ScrubEnded(ScrubReport report) => Assert.Fail("a scrub");

    void IPrimaryEffects.ConfigurationChanged() => Assert.Fail("a configuration");

    private void Add<T>(int place, in T message, ReadOnlySpan<byte> payload)
        where T : struct, IMessage<T>, allows ref struct
    {
        int length = MessageWriter.Write(message, _head);
        All.Add(new SentMessage(place, T.Kind, _head[..length], payload.ToArray()));
    }
}

/// <summary>A message that was sent.</summary>
/// <param name="Place">The recipient.</param>
internal sealed record SentMessage(int Place, MessageKind Kind, byte[] Head, byte[] Payload)
{
    /// <summary>The message.</summary>
    public T Read<T>() where T : struct, IMessage<T>, allows ref struct =>
        MessageParser.Parse(Head).Read<T>();
}
