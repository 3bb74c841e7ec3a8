using Ublk.Wire.Transport;
using Xunit;

namespace Ublk.Tests.Unit.Wire.Transport;

public sealed class LinkGateTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void HeldBytesAllArriveLate(bool isOutput)
    {
        const int Length = 600_000;
        using var world = new TransportWorld();
        (RingConnection near, RingConnection far) = world.Pair(isUnix: false);
        var gate = new Gate(isOutput);
        (isOutput ? near : far).Gate = gate;
        Task<long> read = Talk.ReadPattern(far.Input, new Random(1));
        Task written = Talk.WritePattern(near.Output, Length, new Random(2));
        world.Run(gate.AskedOften.Task);
        Assert.False(read.IsCompleted);
        gate.IsOpen = true;
        world.Run(Task.WhenAll(read, written));
        Assert.Equal(Length, world.Run(read));
    }

    private sealed class Gate(bool isOutput) : ILinkGate
    {
        private int _asked;

        public bool IsOpen { get; set; }

        public TaskCompletionSource AskedOften { get; } = new();

        public bool HoldsOutput(long bytes) => isOutput && Holds();

        public bool HoldsInput(long bytes) => !isOutput && Holds();

        private bool Holds()
        {
            _ = ++_asked == 100 && AskedOften.TrySetResult();
            return !IsOpen;
        }
    }
}
