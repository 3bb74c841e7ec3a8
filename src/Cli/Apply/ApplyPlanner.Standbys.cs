using Ublk.Cli.Standby;
using Ublk.ControlPlane.Contracts;
using Key = Ublk.Cli.Apply.VolumeKeys;

namespace Ublk.Cli.Apply;

/// <content>Standbys. A file never makes one of a volume that exists, which may have been promoted.</content>
internal sealed partial class ApplyPlanner
{
    private void PlanStandby(StandbyRequest wanted)
    {
        if (_found is null)
        {
            Refuse(Key.Standby, wanted.Access is { } from
                ? StandbyFields.ProblemOf(() => StandbyOptions.AccessOf(from))
                : $"it does not exist; to create it, add '{StandbyOptions.From}'");
            Refuse(Key.Replicas, wanted.Replicas > DataNodes ? TooFewNodes(wanted.Replicas) : null);
            Add(StepKind.CreateStandby,
                $"create standby {string.Join(',', wanted.Volumes)}, which follows {wanted.Access}");
        }
        else if (_found.Standby is not { } standby)
        {
            _notes.Add($"volume {_found.Name} is no standby, and stays as it is; to let it follow again, " +
                "see 'qublk standby create --help'");
        }
        else
        {
            Refuse(Key.Standby, StandbyOptions.FixedDifferencesOf(wanted, standby)
                .Select(one => $"{one}, and cannot be changed").FirstOrDefault());
            if (string.Join(", ", StandbyOptions.DifferencesOf(wanted, standby)
                .Select(one => one.Change)) is { Length: > 0 } changes)
            {
                Add(StepKind.SetStandby, $"change {changes}");
            }

            PlanChanges(_found);
        }
    }

    private void PlanDeletion(StandbyView standby)
    {
        Refuse(Key.State, standby.Volumes.Count == 1 ? null
            : $"it is one of the volumes of standby {StandbyTables.NameOf(standby)}; to delete all of " +
                $"them: qublk standby delete {_wanted.Name}");
        Add(StepKind.Delete, "delete this standby, with all of its points" +
            (standby.Diverged is { } kept ? $" and snapshot {kept}, which its source does not have" : ""));
    }
}
