using Ublk.Cli.Volume;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire.Blocks;
using Key = Ublk.Cli.Apply.VolumeKeys;

namespace Ublk.Cli.Apply;

/// <summary>Decides what brings one volume from what it is to what is wanted. It does no I/O.</summary>
internal sealed partial class ApplyPlanner
{
    private readonly List<ApplyStep> _steps = [];
    private readonly List<FileProblem> _problems = [];
    private readonly List<string> _notes = [];
    private readonly VolumeSpec _wanted;
    private readonly VolumeView? _found;
    private readonly ClusterView _cluster;
    private readonly PlannedCapacity _room;

    private ApplyPlanner(VolumeSpec wanted, ClusterView cluster, PlannedCapacity room)
    {
        (_wanted, _cluster, _room) = (wanted, cluster, room);
        _found =
            cluster.Volumes.FirstOrDefault(volume => volume.Name == wanted.Name && wanted.IsVolume);
    }

    /// <summary>The plan for some volumes. The cluster's other volumes have no steps.</summary>
    /// <param name="mayMove">Whether volumes with automatic failover are moved to the described node.</param>
    /// <param name="schedules">The cluster's named schedules.</param>
    public static ApplyPlan Plan(
        IEnumerable<VolumeSpec> volumes, ClusterView cluster, bool mayMove,
        params IReadOnlyList<NamedSchedule> schedules)
    {
        VolumeSpec[] file = [.. volumes];
        cluster = GroupPlanner.AfterDeletions(cluster, [.. file.Where(one => one.Service is not null)]);
        var room = new PlannedCapacity(cluster);
        ApplyPlanner[] planners = [.. file.Select(volume => new ApplyPlanner(volume, cluster, room))];

        // New volumes take their room first, as they do when the steps are done.
        foreach (ApplyPlanner planner in planners.OrderBy(one => one._found is not null))
        {
            var group = new GroupPlanner(planner, planner._wanted, file, cluster);
            if (planner._wanted.Service is { } service)
            {
                group.PlanService(service, room);
            }
            else if (planner._wanted.Schedule is { } schedule)
            {
                group.PlanSchedule(schedule, schedules);
            }
            else
            {
                planner.PlanVolume(mayMove);
            }
        }

        return new ApplyPlan(
            [.. planners.SelectMany(one => one._steps).OrderBy(step => step.Kind)],
            [.. planners.SelectMany(one => one._problems)], [.. planners.SelectMany(one => one._notes)])
        {
            IsInDoubt = planners.Any(one => one._problems.Count > 0) &&
                cluster.Nodes.Any(node => !node.IsReachable),
        };
    }

    public void Add(StepKind kind, string text) => _steps.Add(Step(kind, text));

    public void Refuse(string key, string? problem)
    {
        if (problem is not null)
        {
            _problems.Add(new FileProblem(_wanted.LineOf(key), $"{_wanted.Title}: {problem}"));
        }
    }

    private void PlanVolume(bool mayMove)
    {
        if (_wanted.IsAbsent)
        {
            PlanDeletion();
        }
        else if (_wanted.Standby is { } standby)
        {
            PlanStandby(standby);
        }
        else if (_found is null)
        {
            CheckLocal(mayMove);
            PlanCreation();
            PlanAttachment(mayMove);
        }
        else if (_found.Standing != VolumeStanding.Ready)
        {
            Add(StepKind.Wait,
                $"wait until it is {(_found.Standing == VolumeStanding.Creating ? "created" : "deleted")}");
        }
        else
        {
            CheckLocal(mayMove);
            CheckClass(_found);
            PlanChanges(_found);
            PlanAttachment(mayMove);
        }
    }

    private void PlanDeletion()
    {
        if (_found is null)
        {
            return;
        }

        Refuse(Key.State, _found.IsProtected == true
            ? $"it is protected from deletion; to lift that: qublk volume unprotect {_found.Name}" : null);
        Refuse(Key.State, _found.Service is { } service
            ? $"it belongs to service {service}; describe that as '{Key.State}: {Key.Absent}' too" : null);
        if (_found.Standby is { } standby)
        {
            PlanDeletion(standby);
            return;
        }

        if (UsersAttachment is { } attachment && !_wanted.IsDetached)
        {
            Refuse(Key.State, $"it is attached to node {attachment.Node}; detach it first, or write " +
                $"'{Key.Attachment}: {Key.Absent}' too");
        }
        else if (_found.Attachment is { } any)
        {
            PlanDetachment(any);
        }

        foreach (ReplicaView silent in _found.Replicas.Where(
            one => _room.Find(one.Node) is not null && !_room.IsReachable(one.Node)))
        {
            Refuse(Key.State, $"node {silent.Node} has a replica, and does not answer; start it, or if it " +
                "is lost for good, see 'qublk node remove --help'");
        }

        Add(StepKind.Delete, $"delete it, with all of its data ({ByteSize.Exact(_found.SizeBytes)})");
    }

    private void PlanCreation()
    {
        if (_wanted.SizeBytes is not { } size)
        {
            Refuse(Key.Name, $"it does not exist; to create it, add '{Key.Size}'");
            return;
        }

        VolumeRequest request = _wanted.ToRequest();
        int count = _wanted.Nodes?.Count ?? _wanted.Replicas ?? _room.UsualReplicas;
        Refuse(Key.Name, _room.CountVolume());
        Refuse(Key.Size, ClusterRules.ProblemOfSize(size, request.BlockBytes));
        Refuse(Key.Quorum, ClusterRules.ProblemOfQuorum(count, _wanted.WriteQuorum ?? 1));
        Refuse(Key.Name,
            _problems.Count > 0 ? null : StandbyFields.ProblemOf(() => RequestRules.Checked(request)));
        _ = NewNodes([], _room.FewestOf(_wanted, count), size);
        Add(StepKind.Create, $"create it with {ByteSize.Exact(size)} and " + (_wanted.Nodes is { } nodes
            ? $"replicas on {string.Join(", ", nodes)}" : $"{count} replica{(count == 1 ? "" : "s")}"));
    }

    private void PlanChanges(VolumeView found)
    {
        Difference[] differences = [.. _wanted.DifferencesOf(found)];
        foreach (Difference fixedOne in differences.Where(one => one.Key is Key.BlockSize))
        {
            Refuse(
                fixedOne.Key, $"{fixedOne}, and cannot be changed; write '{fixedOne.Key}: {fixedOne.Now}', " +
                "or copy the data to a new volume");
        }

        string[] settings =
        [
            .. differences.Where(one => one.Key is Key.Checksums).Select(one => one.Change),
            .. VolumeSetting.All.Join(
                differences, setting => setting.Key, one => one.Key,
                (setting, one) => one.Change +
                    (setting.NeedsAttach && found.Attachment is not null ? " (at the next attach)" : ""),
                StringComparer.Ordinal),
        ];
        if (settings.Length > 0)
        {
            Add(StepKind.Set, $"change {string.Join(", ", settings)}");
        }

        if (settings.Length == 0 && PendingSettings.Describe(found) is { } pending)
        {
            _notes.Add(pending);
        }

        string[] labels = [.. _wanted.LabelDifferencesOf(found).Select(one => one.Change)];
        if (labels.Length > 0)
        {
            var after = new LabelChange { Labels = _wanted.Labels }.ApplyTo(new() { Labels = found.Labels });
            Refuse(Key.Labels, PolicyRules.ProblemOf(after));
            Add(StepKind.Label, $"change {string.Join(", ", labels)}");
        }

        long size = _wanted.SizeBytes ?? found.SizeBytes;
        Refuse(Key.Size, size >= found.SizeBytes ? ClusterRules.ProblemOfSize(size, found.BlockBytes)
            : $"it has {ByteSize.Exact(found.SizeBytes)} and cannot shrink; write " +
            $"'{Key.Size}: {VolumeExport.SizeText(found.SizeBytes)}'");
        foreach (string node in _wanted.Nodes ?? [])
        {
            Refuse(Key.Nodes, _room.ProblemOfName(node));
        }

        if (!differences.Any(one => one.Key is Key.Size or Key.Replicas or Key.Nodes or Key.Quorum))
        {
            return;
        }

        if (ChangeUnderWay is { } change)
        {
            Add(StepKind.Wait, $"wait for {change}, then compare its size and replicas again");
            return;
        }

        PlanGrowth(
            found, size, found.WantedReplicas is not null && _wanted.Nodes is null ? PlanGoal(found)
                : PlanReplicas(found, size));
    }

    private void PlanGrowth(VolumeView found, long size, IEnumerable<ReplicaView> staying)
    {
        if (size <= found.SizeBytes)
        {
            return;
        }

        foreach (ReplicaView replica in staying.Where(IsThere))
        {
            Refuse(Key.Size,
                _room.Grow(replica.Node, replica.Disk ?? DiskRecord.FirstName, size - found.SizeBytes));
        }

        Add(StepKind.Resize, $"grow it from {ByteSize.Exact(found.SizeBytes)} to {ByteSize.Exact(size)}");
    }

    // Of a job that is about a node, the volume waits only for a new replica that it has already.
    private string? ChangeUnderWay
    {
        get
        {
            JobView[] jobs =
            [
                .. _cluster.Jobs.Where(job => job.IsInTheWay() &&
                    job.KnownKind() is not (JobKind.CatchUp or JobKind.Scrub or JobKind.ScheduledScrub)),
            ];
            bool IsOwn(JobView one) =>
                one.Node is null && one.Volumes?.Contains(_wanted.Name, StringComparer.Ordinal) == true &&
                one.KnownKind() is not (JobKind.Balance or JobKind.Rollback or JobKind.Clone);
            JobView? job = jobs.FirstOrDefault(IsOwn) ??
                (_found!.Replicas.All(replica => replica.IsWanted()) ? null : jobs.FirstOrDefault());
            if (job is not null)
            {
                return $"job {job.Id} ({job.Title})";
            }

            return _found!.IsChanging ? "the change that is under way" : null;
        }
    }

    private ApplyStep Step(StepKind kind, string text) => new(kind, _wanted, _found, text);
}
