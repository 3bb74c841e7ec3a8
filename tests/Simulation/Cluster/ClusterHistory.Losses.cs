using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Judge;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>
/// The host outlives its writers and their replicas. It is told of a loss when a writer's driver would tell
/// it, and the judge forgives no other (rule 25).
/// </content>
internal sealed partial class ClusterHistory
{
    private readonly List<PrimaryHost> _retired = [];
    private PrimaryHost? _newestWriter;
    private bool _isHostFenced;

    /// <summary>How often the host was told that it may have lost writes.</summary>
    public int LossesTold { get; private set; }

    private void JudgeRecovery(PrimaryHost next)
    {
        bool isTold = false;
        PrimaryHost? former = _newestWriter;
        if (former is null || next.Options.Epoch > former.Options.Epoch)
        {
            _newestWriter = next;
            isTold = former is not null && !AreWritesKept(former, next);
            _retired.Clear();
            _isHostFenced = false;
        }

        LossesTold += isTold ? 1 : 0;
        _world.Checker.Recovered(Newest.Groups, isTold);
        if (isTold && !IsRestart(former!, next) &&
            Newest.Groups.All(group => group.Nodes.Count(HasLost) < group.WriteQuorum))
        {
            throw new HistoryException("the host is told of lost writes, but too few replicas have lost any");
        }
    }

    // A replica also voids its claim without a fault, when it joins and forgets what it applied out of order.
    private bool HasLost(int place) => (_world.Checker.Harmed >> place & 1) != 0 ||
        _hosts[place].Machine?.State.Condition == ReplicaCondition.Voided;

    // A remote host hears nothing from an attempt before its fence, so that must leave the signs of a loss.
    private bool AreWritesKept(PrimaryHost former, PrimaryHost next) => _retired.Concat(_primaries)
        .Where(attempt => attempt.Options.Epoch > former.Options.Epoch && attempt.Options.MustKeep == default)
        .All(attempt => attempt.Machine.Kept.Includes(
            attempt == next && IsRestart(former, next) ? (HistoryPoint?)null : former.Machine.Unflushed));

    // Half of a node's writers know as little of their predecessor as a new process does.
    private static bool IsRestart(PrimaryHost former, PrimaryHost next) =>
        former.Node == next.Node && next.Options.Epoch.Value % 2 == 0;
}
