using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation.Network;

/// <summary>How the network behaves.</summary>
internal sealed record NetworkFaults
{
    /// <summary>Nothing goes wrong.</summary>
    public static NetworkFaults None { get; } = new();

    /// <summary>Chance that a message resets its session, per hundred thousand.</summary>
    public int ResetPerHundredThousand { get; init; }

    /// <summary>Longest time until an end notices that its session was reset.</summary>
    public long LatestNewsNs { get; init; } = LatencyModel.Millisecond;

    /// <summary>A session times out after its link has been cut for this long.</summary>
    public long TimeoutNs { get; init; } = 5 * LatencyModel.Second;
}
