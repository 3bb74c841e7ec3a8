using Ublk.Testing.Network;

namespace Ublk.Tests.Cluster;

/// <summary>A temporary fault of one node of a cluster.</summary>
/// <param name="Name">Display name.</param>
/// <param name="BeginAsync">Starts the fault on a node.</param>
/// <param name="EndAsync">Ends the fault and restores the node.</param>
internal sealed record Fault(
    string Name, Func<TestCluster, int, Task> BeginAsync, Func<TestCluster, int, Task> EndAsync)
{
    // A lease of two seconds, its margin, and time for another node to take over.
    private static readonly TimeSpan s_beyondLease = TimeSpan.FromSeconds(6);

    /// <summary>The daemon is killed and restarted.</summary>
    public static Fault Kill { get; } = new("killed",
        (cluster, node) => cluster.Nodes[node].KillAsync(),
        (cluster, node) => cluster.Nodes[node].StartAsync()) { IsOutage = true };

    /// <summary>The daemon is frozen, then resumed.</summary>
    public static Fault Freeze { get; } = new("frozen",
        Now((cluster, node) => cluster.Nodes[node].Freeze()),
        Now((cluster, node) => cluster.Nodes[node].Thaw())) { IsOutage = true, Lasts = s_beyondLease };

    /// <summary>The node can neither send nor receive.</summary>
    public static Fault CutOff { get; } = new("cut off",
        Now((cluster, node) => cluster.Network.Plug(node, isIn: false)), Now(PlugIn))
    {
        IsOutage = true, Lasts = s_beyondLease,
    };

    /// <summary>The node can send but not receive.</summary>
    public static Fault Deaf { get; } = BadLine("deaf", from: LineFaults.None, to: LineFaults.Dead) with
    {
        IsOutage = true, Lasts = s_beyondLease,
    };

    /// <summary>The node can receive but not send.</summary>
    public static Fault Mute { get; } = BadLine("mute", from: LineFaults.Dead, to: LineFaults.None) with
    {
        IsOutage = true, Lasts = s_beyondLease,
    };

    /// <summary>50 ms each way, and one frame of a hundred is lost.</summary>
    public static Fault FarAway { get; } = BadLine("far away", s_far, s_far);

    /// <summary>The node's link goes down and up in quick succession.</summary>
    public static Fault Flapping { get; } = new("flapping", FlapAsync, Now(PlugIn));

    /// <summary>The node's data disk is full.</summary>
    public static Fault FullDisk { get; } = new("without room",
        Now((cluster, node) => cluster.Disks[node].Fill()),
        Now((cluster, node) => cluster.Disks[node].MakeRoom()));

    /// <summary>All faults.</summary>
    public static IReadOnlyList<Fault> All { get; } =
        [Kill, Freeze, CutOff, Deaf, Mute, FarAway, Flapping, FullDisk];

    private static LineFaults s_far => new(TimeSpan.FromMilliseconds(50), LostPermille: 10);

    /// <summary>Whether the node is unavailable during the fault.</summary>
    public bool IsOutage { get; init; }

    /// <summary>Whether the writer learns at once that the node's replica cannot follow.</summary>
    public bool IsTold => this == Kill || this == FullDisk;

    /// <summary>How long it lasts at least.</summary>
    public TimeSpan Lasts { get; init; }

    private static Fault BadLine(string name, LineFaults from, LineFaults to) => new(
        name, Now((cluster, node) => cluster.Network.Spoil(node, from, to)), Now(PlugIn));

    private static void PlugIn(TestCluster cluster, int node) => cluster.Network.Plug(node, isIn: true);

    private static async Task FlapAsync(TestCluster cluster, int node)
    {
        for (int i = 1; i <= 8; i++)
        {
            cluster.Network.Plug(node, isIn: false);
            await Task.Delay(50 * i);
            cluster.Network.Plug(node, isIn: true);
            await Task.Delay(450 - 50 * i);
        }
    }

    private static Func<TestCluster, int, Task> Now(Action<TestCluster, int> work) => (cluster, node) =>
    {
        work(cluster, node);
        return Task.CompletedTask;
    };
}
