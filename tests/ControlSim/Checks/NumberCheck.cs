namespace Ublk.ControlSim;

/// <summary>A volume has only as many replicas as somebody has asked for, and they come to rest.</summary>
internal sealed class NumberCheck(World world) : Check
{
    private const int MostReplicasMade = 40;

    private readonly Dictionary<string, (int Least, int Most)> _asked = new(StringComparer.Ordinal);
    private readonly List<Step> _removals = [];

    public void AllowOneMore(Step step) => Allow(step.Volume, _asked[step.Volume.Id].Most + 1);

    /// <summary>The operator means one fewer than there are when the command is accepted.</summary>
    public void AllowOneFewer(Step step)
    {
        Allow(step.Volume, step.Volume.WholeGroup.Replicas.Count - 1);
        _removals.Add(step);
    }

    public override void OnCommit(Cluster cluster, ClusterState before, ClusterCommand command)
    {
        foreach (VolumeRecord volume in cluster.State.Volumes)
        {
            int count = volume.WholeGroup.Replicas.Count;

            // An operator chooses the number of a new volume, and the replicas that outlive a loss.
            if (!_asked.ContainsKey(volume.Id) || (command as AcceptLoss)?.Volume == volume.Name)
            {
                Allow(volume, count);
            }

            if (volume.Policies.Goal is { } goal)
            {
                // An exclusion may forget replicas. The check of progress demands that the goal brings them
                // back.
                Allow(volume, command is ExcludeReplicas ? count : goal.Replicas);

                // An operator's replica also comes on top of a number that was set while it was asked for.
                if (command is BeginJob { Job: { IsUnasked: false, Steps: [var step] } } &&
                    step is { Kind: JobStepKind.AddReplica, Leaving: null } && step.Volume == volume.Id)
                {
                    Allow(volume, goal.Replicas + 1);
                }
            }

            if (command
                is BeginJob { Job: { IsUnasked: false, Steps: [{ Kind: JobStepKind.RemoveReplica }] } } &&
                _removals.Exists(step => step.Name == volume.Name))
            {
                Allow(volume, count - 1);
            }

            if (count < _asked[volume.Id].Least || count > _asked[volume.Id].Most)
            {
                world.Fail(
                    "unasked number", $"{volume.Name} has {count} replicas, which nobody has asked for");
            }

            if (volume.LastReplica % SkipRevisions.ReplicaNumbers > MostReplicasMade)
            {
                world.Fail("restless replicas", $"{volume.Name} has got its replica {volume.LastReplica}");
            }
        }
    }

    private void Allow(VolumeRecord volume, int count)
    {
        (int least, int most) = _asked.GetValueOrDefault(volume.Id, (count, count));
        _asked[volume.Id] = (Math.Min(least, count), Math.Max(most, count));
    }
}
