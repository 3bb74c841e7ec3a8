using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;

namespace Ublk.Node.Operations;

/// <summary>What a node knows of the cluster without asking others.</summary>
/// <param name="Voters">Addresses of the metadata voters.</param>
/// <param name="Leader">Address of the leader; null if there is none or it does not answer.</param>
internal sealed record ClusterKnowledge(
    ClusterState State, IReadOnlyList<string> Voters, string? Leader, string Self, DateTimeOffset Now)
{
    /// <summary>The current addresses; null if they are the first ones.</summary>
    public AddressBook? Addresses { get; init; }
}

/// <summary>
/// The cluster at one moment: a node's copy of the metadata, and the reports of reachable nodes.
/// </summary>
internal sealed class ObservedCluster
{
    private readonly ClusterKnowledge _known;
    private readonly NodeReports _answers;
    private readonly Dictionary<(uint Node, string Volume), AttachmentReport> _attachments = [];
    private readonly Dictionary<(uint Node, ReplicaName Replica), ReplicaStatus> _statuses = [];
    private readonly Dictionary<(uint Node, string Volume), NvmePathReport> _paths = [];
    private readonly Dictionary<(uint Node, string Disk), int> _replicaCounts;
    private readonly Dictionary<uint, int> _attachmentCounts;
    private readonly Dictionary<uint, NodeRecord> _members;

    // The node whose reports in the dictionaries above do not count.
    private readonly uint? _lost;

    // The disk that counts as failed, whatever its node has reported.
    private readonly (uint Node, string Name)? _failed;

    // The nodes that a forecast does not count on. An idle writer does not notice a daemon that hangs.
    private readonly uint[] _silent = [];
    private IReadOnlyList<NodeView>? _nodes;

    /// <summary>Combines the metadata and the reports.</summary>
    /// <param name="answers">The replies of the queried nodes; other nodes are unknown.</param>
    public ObservedCluster(ClusterKnowledge known, NodeReports answers)
    {
        _known = known;
        _answers = answers;
        foreach ((uint node, NodeReport report) in answers.Reports)
        {
            foreach (AttachmentReport attachment in report.Attachments)
            {
                _attachments[(node, attachment.Volume)] = attachment;
            }

            foreach (NvmePathReport path in report.NvmePaths ?? [])
            {
                _paths[(node, path.Volume)] = path;
            }

            foreach (ReplicaStatus status in report.Replicas)
            {
                _statuses[(node, status.Name)] = status;
            }
        }

        _replicaCounts = State.Volumes.SelectMany(volume => volume.Replicas)
            .CountBy(replica => (replica.Node, replica.Disk)).ToDictionary();
        _attachmentCounts = State.Volumes.Select(volume => volume.Attachment).OfType<AttachmentRecord>()
            .CountBy(attachment => attachment.Node).ToDictionary();
        _members = State.Nodes.Where(node => node.Standing != NodeStanding.Removed)
            .ToDictionary(node => node.Id);
    }

    // Shares the dictionaries: 'drill plan' makes one such snapshot for each node.
    private ObservedCluster(
        ObservedCluster whole, ClusterKnowledge known, uint? lost, (uint, string)? failed)
    {
        (_known, _lost, _failed) = (known, lost, failed);
        _answers = whole._answers with
        {
            Reports = whole._answers.Reports.Where(pair => pair.Key != lost).ToDictionary(),
        };
        (_attachments, _statuses, _members) = (whole._attachments, whole._statuses, whole._members);
        (_replicaCounts, _attachmentCounts) = (whole._replicaCounts, whole._attachmentCounts);
        _paths = whole._paths;
        _silent = [.. from node in whole.Nodes where !node.IsRunning() select node.Id];
    }

    /// <summary>The cluster's metadata.</summary>
    public ClusterState State => _known.State;

    public DateTimeOffset Now => _known.Now;

    /// <summary>Name of the metadata leader; null while there is none.</summary>
    public string? Leader => State.Nodes.FirstOrDefault(node => node.Address == _known.Leader)?.Name;

    public IReadOnlyList<NvmePort> NvmePorts => field ??= [.. NvmePort.All(State, _known.Addresses)];

    public IEnumerable<ExpiringAccess> ExpiringAccesses => AccessExpiry.In(State, _known.Now);

    /// <summary>The progress of the jobs that the queried nodes carry out.</summary>
    public IEnumerable<JobProgressReport> Jobs =>
        _answers.Reports.Values.SelectMany(report => report.Jobs ?? []);

    /// <summary>The broken links that the answering voters know.</summary>
    public IReadOnlyList<NodeLink> BrokenLinks => field ??=
    [
        .. _answers.Reports.Values.SelectMany(report => report.BrokenLinks ?? []).Distinct()
            .Where(link => _members.ContainsKey(link.Low) && _members.ContainsKey(link.High))
            .OrderBy(link => (link.Low, link.High)),
    ];

    /// <summary>The answering nodes that some voter sees lag.</summary>
    public IReadOnlyList<Laggard> Laggards => field ??=
    [
        .. from laggard in _answers.Reports.Values.SelectMany(report => report.Laggards ?? [])
           where ReportOf(laggard.Node) is not null
           group laggard by laggard.Node into seen
           orderby seen.Key
           select new Laggard(seen.Key, seen.Any(one => one.LacksState), seen.Any(one => one.LacksLog)),
    ];

    public ExportAddresses ExportAddresses => field ??= new(State.Volumes);

    /// <summary>The metadata, with the addresses at which the nodes are reached now.</summary>
    public ClusterState CurrentState => field ??=
        _known.Addresses is { } book ? State with { Nodes = [.. State.Nodes.Select(book.Current)] } : State;

    /// <summary>The disks of the reachable nodes.</summary>
    public IReadOnlyList<NodeCapacity> Rooms => field ??= [.. Nodes.SelectMany(node => node.Rooms())];

    /// <summary>A node's report; null if it does not answer.</summary>
    public NodeReport? ReportOf(uint node) => _answers.Reports.GetValueOrDefault(node);

    /// <summary>Says that a broken link hides a node of a volume from this one; null if none does.</summary>
    public string? BrokenLinkTo(VolumeRecord volume) => BrokenLinks
        .Where(link => volume.Replicas.Select(replica => replica.Node).Append(volume.Attachment?.Node ?? 0)
            .Any(node => link == NodeLink.Of(Self?.Id ?? 0, node)))
        .Select(link => $"{link.TitleIn(State)} is broken").FirstOrDefault();

    /// <summary>Whether a node does not answer, and the leader reports that no voter hears it.</summary>
    public bool IsSilent(NodeRecord node) => ReportOf(node.Id) is null && _answers.Reports.Values.Any(
        report => report.Control?.Any(one => one.Kind == EventKinds.NodeSilent && one.Subject == node.Name)
            == true);

    /// <summary>What the controller would do; from reports, not heartbeats, so any node can tell.</summary>
    public FailoverForecast ForecastWithout(uint lost, ClusterState state, ControlOptions options)
    {
        uint[] voters = [.. Nodes.Where(node => node.IsVoter).Select(node => node.Id)];
        var moment = new ControlMoment(state, voters, Leads: true, 0, _known.Now.ToUnixTimeMilliseconds())
        {
            BrokenLinks = BrokenLinks, Laggards = Laggards,
        };
        LiveNode[] live =
            [.. Nodes.Select(node => ReportOf(node.Id)).OfType<NodeReport>().Select(LiveNode.Of)];
        return FailoverForecast.Of(moment, live, options, lost, LeaderWithout(lost));
    }

    /// <summary>The voter that would lead if a node failed; null if none could.</summary>
    public uint? LeaderWithout(uint lost) => Absence.Sudden(Nodes, _members[lost].Name).Leader?.Id;

    /// <summary>Explains the volumes of a view of this moment.</summary>
    public ExplainedVolume[] Explain(ClusterView view) =>
    [
        .. State.Volumes.Zip(view.Volumes, (record, one) =>
            new ExplainedVolume(one, VolumeExplainer.Explain(FactsOf(record, one)))),
    ];

    public VolumeSituation[] Situations() =>
        [.. State.Volumes.Select(volume => new VolumeSituation(FactsOf(volume)))];

    /// <inheritdoc cref="PlannedStops.Without"/>
    public Stop[] StopsWithout(NodeRecord node) =>
        [.. new PlannedStops(Nodes, Situations()).Without(ViewOf(node))];

    /// <summary>The attached node's report on a volume; null if it is detached or not reported.</summary>
    public AttachmentReport? AttachmentOf(VolumeRecord volume)
    {
        AttachmentReport? report = volume.Attachment is { } attachment && attachment.Node != _lost
            ? _attachments.GetValueOrDefault((attachment.Node, volume.Name)) : null;
        return report is null || (_lost is null && _failed is null) ? report : report with
        {
            Places =
            [
                .. report.Places.Select(place =>
                    volume.Replicas.Any(replica => IsGone(replica) && replica.Place == place.Place)
                    ? new PlaceReport(place.Place, ReplicaStage.Closed, null, null) : place),
            ],
        };
    }

    /// <summary>Null unless the node answers, and the volume's NVMe host is connected to it.</summary>
    public NvmePathReport? NvmePathOf(VolumeRecord volume, uint node) =>
        node == _lost ? null : _paths.GetValueOrDefault((node, volume.Name));

    /// <summary>The report on a replica from its own node; null if there is none.</summary>
    public ReplicaStatus? StatusOf(VolumeRecord volume, ReplicaRecord replica)
    {
        if (replica.Node == _lost)
        {
            return null;
        }

        var name = new ReplicaName(volume.Id, replica.Id);
        if (_statuses.GetValueOrDefault((replica.Node, name)) is not { } status)
        {
            return null;
        }

        return IsGone(replica) ? status with { IsOpen = false, Fault = ReplicaFault.DiskFailed } : status;
    }

    /// <summary>Whether a replica's node answers, and reports that it cannot use the files.</summary>
    public bool HasLostFiles(VolumeRecord volume, ReplicaRecord replica) =>
        StatusOf(volume, replica) is { IsOpen: false } status && ReplicaStanding.IsLoss(status.Fault);

    /// <summary>Whether a replica's node answers, and its disk can be read.</summary>
    public bool ReachesDiskOf(ReplicaRecord replica) => ReportOf(replica.Node) is { } report &&
        report.Disks?.Any(disk => disk.Name == replica.Disk && disk.IsDead()) != true;

    /// <summary>How many replicas of a group are reachable and open.</summary>
    public int OpenIn(VolumeRecord volume, GroupRecord group) => volume.Replicas.Count(
        replica => group.Replicas.Contains(replica.Id) && StatusOf(volume, replica) is { IsOpen: true });

    /// <summary>Compares a volume's replicas; their positions mean something while it is detached.</summary>
    public DetachedLag LagOf(VolumeRecord volume) => new(State, volume, replica => StatusOf(volume, replica));

    /// <summary>All nodes.</summary>
    public IReadOnlyList<NodeView> Nodes =>
        _nodes ??= [.. State.Nodes.Where(node => node.Standing != NodeStanding.Removed).Select(ViewOf)];

    public IReadOnlyList<ServiceView> Services =>
        field ??= [.. State.Services.Select(service => ServiceViews.Of(this, service, _known.Now))];

    public ServiceView ViewOf(ServiceRecord service) => Services.First(view => view.Name == service.Name);

    /// <summary>A node.</summary>
    public NodeView ViewOf(NodeRecord node)
    {
        NodeReport? report = ReportOf(node.Id);
        Laggard? lag = Laggards.FirstOrDefault(one => one.Node == node.Id);
        return new NodeView
        {
            Id = node.Id,
            Name = node.Name,
            Address = _known.Addresses?.Of(node).Address ?? node.Address,
            DataAddress = _known.Addresses?.Of(node).DataAddress,
            Domain = node.Domain,
            Standing = node.Standing,
            MaintenanceSince = node.Maintenance is { } maintenance
                ? DateTimeOffset.FromUnixTimeMilliseconds(maintenance.SinceMs) : null,
            IsReachable = report is not null,
            Problem = _answers.Problems.GetValueOrDefault(node.Id),
            Unreached = BrokenLinks.Where(link => link.Has(node.Id))
                .Select(link => _members[link.Low == node.Id ? link.High : link.Low].Name)
                .ToArray() is [_, ..] unreached ? unreached : null,
            IsVoter = _known.Voters.Contains(node.Address, StringComparer.Ordinal),
            LogProblem = report?.LogProblem ?? (lag is { LacksLog: true } ? Laggard.LogProblem : null),
            IsLagging = lag is { LacksState: true } ? true : null,
            IsCatchingUp = lag is not { LacksLog: true } && IsCatchingUp(node, report?.Log) ? true : null,
            SlowSyncMs = report?.SlowSyncMs,
            IsLeader = _known.Leader == node.Address,
            IsWitness = node.IsWitness,
            Version = report?.Version,
            Level = report?.Level ?? _known.Addresses?.LastLevelOf(node),
            FreeBytes = report?.FreeBytes ?? 0,
            TotalBytes = report?.TotalBytes ?? 0,
            UsedBytes = report?.TotalBytes - report?.FreeBytes,
            PromisedBytes = report?.PromisedBytes,
            Replicas = _replicaCounts.Where(disk => disk.Key.Node == node.Id).Sum(disk => disk.Value),
            MaxReplicas = report?.MaxReplicas,
            HasDevices = report?.HasDevices,
            Attachments = _attachmentCounts.GetValueOrDefault(node.Id),
            CertificateExpiresAt = report?.CertificateExpiresAt,
            CertificateProblem = report?.CertificateProblem,
            Orphans = report?.Orphans ?? [],
            OrphanBytes = report?.OrphanBytes,
            Disk = report?.Disk,
            Disks = report?.Disks is null && node.StoredDisks is null ? null
                : [.. node.Disks.Select(disk => ViewOf(node, disk, report))],
            DiskProblem = report?.DiskProblem,
            Duplicate = report?.Duplicate,
        };
    }

    /// <summary>A volume.</summary>
    public VolumeView ViewOf(VolumeRecord volume)
    {
        VolumeFacts facts = FactsOf(volume);
        var situation = new VolumeSituation(facts);
        return facts.View with
        {
            Health = VolumeHealth.Of(situation),
            NextLoss = situation.NextLoss is { } next ? ValueWords.Of(next.Outcome) : null,
            Outlook = Outlook.Of(situation),
        };
    }

    public ReplicaView[] ReplicasOf(VolumeRecord volume)
    {
        DetachedLag? lag = volume.Attachment is null ? LagOf(volume) : null;
        return [.. from replica in volume.Replicas
            let reported = ReportedViewOf(volume, replica)
            select lag?.Judge(reported, StatusOf(volume, replica)) ?? reported];
    }

    public ReplicaView ViewOf(VolumeRecord volume, ReplicaRecord replica) =>
        ReplicasOf(volume).First(view => view.Id == replica.Id);

    public int SoundIn(VolumeRecord volume, GroupRecord group) =>
        ReplicasOf(volume).Count(view => group.Replicas.Contains(view.Id) && view.IsSound());

    // Behind a broken link a voter still votes for the third one, which the plans know from the link.
    private bool IsCatchingUp(NodeRecord node, LogProgress? log) =>
        log is not null && (!log.HasLeader || log.Revision < State.Revision) &&
        State.Nodes.LastOrDefault(one => one.Address == _known.Leader) is { } leader &&
        !BrokenLinks.Contains(NodeLink.Of(node.Id, leader.Id));

    private DiskView ViewOf(NodeRecord node, DiskRecord disk, NodeReport? report)
    {
        DiskView view = report?.Disks?.FirstOrDefault(one => one.Name == disk.Name) ?? new()
        {
            Node = node.Name, Name = disk.Name, Path = disk.Path,
            Problem = report is null ? null : "its node does not know of it yet",
        };
        if (disk.AwaitsAdoption && view.State is null or DiskState.Missing)
        {
            view = view with
            {
                AwaitsAdoption = true, Problem = "it has not been added since its node was replaced",
            };
        }

        return view with
        {
            Class = disk.Class, IsDraining = disk.IsDraining, Findings = disk.Findings,
            Replicas = _replicaCounts.GetValueOrDefault((node.Id, disk.Name)),
        };
    }

    // A view without what is concluded from it.
    private VolumeView BareViewOf(VolumeRecord volume)
    {
        ConfigurationRecord configuration = volume.Configuration;
        return new VolumeView
        {
            Name = volume.Name,
            Id = volume.Id,
            SizeBytes = configuration.SizeBytes,
            BlockBytes = volume.BlockBytes,
            HasChecksums = volume.VerifiesEveryRead,
            Acknowledges = volume.Acknowledges,
            OnQuorumLoss = volume.OnQuorumLoss,
            Failover = volume.Failover,
            Degrade = volume.Degrade,
            IsLatched = volume.IsLatched ? true : null,
            HasHashedSerial = volume.HasHashedSerial ? true : null,
            IsEncrypted = DiskChoice.IsEncrypted(Rooms, volume) ? true : null,
            Standing = volume.Standing,
            Filling = volume.Filling,
            Origin = volume.Origin ?? (volume.Restored is [var oldest, ..] ? oldest.Filling : null),
            IsPaused = volume.IsPaused ? true : null,
            HasCut = volume.Replicas.Any(
                one => ReportOf(one.Node)?.Cuts?.Contains(volume.Id, StringComparer.Ordinal) == true)
                ? true : null,
            Standby = volume.Role == SiteRole.Standby && State.StandbyOf(volume.Id) is { } standby
                ? StandbyView.Of(standby, State, _known.Now) : null,
            IsDemoted = volume.Role == SiteRole.Demoted ? true : null,
            WriteQuorum = (configuration.Next ?? configuration.Group).WriteQuorum,
            WantedQuorum = volume.Wanted?.WriteQuorum,
            Configuration = configuration.Number,
            IsChanging = volume.IsChanging,
            Health = "unknown",
            Replicas = ReplicasOf(volume),
            Attachment = AttachmentViewOf(volume),
            Service = State.ServiceOf(volume.Name)?.Name,
            Released = volume.Released is { } release && State.Node(release.Node) is { } from
                ? new ReleaseView(from.Name, DateTimeOffset.FromUnixTimeMilliseconds(release.AtMs)) : null,
            Sharing = volume.Sharing is not { } sharing ? null : new SharingView(
                DateTimeOffset.FromUnixTimeMilliseconds(sharing.SinceMs), SharerOf(volume, sharing.Source),
                SharerOf(volume, SharingRules.DestinationOf(volume))),
        }.WithSchedules(volume, State, _known.Now).WithSnapshots(volume, this, _known.Now)
            .WithPolicies(volume, _known.Now);
    }

    /// <summary>The cluster as it would be seen after the loss of a node.</summary>
    /// <param name="leader">The metadata leader then; null for none.</param>
    public ObservedCluster Without(uint lost, uint? leader)
    {
        NodeRecord? next = leader is { } id ? MemberOf(id) : null;
        return new ObservedCluster(
            this, _known with { Leader = next?.Address, Self = next?.Name ?? _known.Self }, lost, null);
    }

    /// <summary>The cluster as it would be seen after the failure of a disk.</summary>
    public ObservedCluster WithoutDisk(uint node, string disk) => new(this, _known, null, (node, disk));

    /// <summary>All that is known of a volume; its view has no health or outlook.</summary>
    public VolumeFacts FactsOf(VolumeRecord volume) => FactsOf(volume, BareViewOf(volume));

    /// <summary>The same, for a caller that has the volume's view.</summary>
    public VolumeFacts FactsOf(VolumeRecord volume, VolumeView view) => new()
    {
        Record = volume,
        Backups = volume.ScheduledBackups(State),
        RestoreGroup = volume.Restore is { } restore ? new(State, volume, restore) : null,
        Service = State.ServiceOf(volume.Name) is { } service ? ViewOf(service) : null,
        MetadataAnswer = _known.Leader is not null,
        AskedNode = _known.Self,
        View = view,
        Nodes = Nodes,
        WithoutDevices =
            Nodes.Where(node => ReportOf(node.Id)?.HasDevices == false).Select(node => node.Name),
        Writer = WriterOf(volume),
        WithOtherNvmeSecret = NvmeRules.WithOtherKey(State, volume),
        HasLostIt = LossOf(volume, Self) is not null,
        Replicas = [.. volume.Replicas.Select(replica => FactsOf(volume, replica))],
        Control = Notes.Contains(volume.Name) ? string.Join("; ", Notes[volume.Name]) : null,
        Now = _known.Now,
    };

    private NodeRecord? Self => field ??= State.Nodes.FirstOrDefault(node => node.Name == _known.Self);

    private ILookup<string, string> Notes => field ??= _answers.Reports.Values
        .SelectMany(report => report.Control ?? [])
        .ToLookup(note => note.Subject, note => note.Text, StringComparer.Ordinal);

    private bool IsGone(ReplicaRecord replica) =>
        replica.Node == _lost || (replica.Node, replica.Disk) == _failed ||
        Array.IndexOf(_silent, replica.Node) >= 0;

    private NodeRecord? MemberOf(uint node) => _members.GetValueOrDefault(node);

    // A node that lost the volume has no writer, but the metadata may still list the attachment.
    private WriterFacts? WriterOf(VolumeRecord volume)
    {
        if (AttachmentOf(volume) is { } report)
        {
            return new WriterFacts
            {
                Stage = report.Stage,
                Epoch = report.Epoch,
                Problem = report.Problem,
                HookProblem = report.HookProblem,
                HasRestarted = report.IsResuming,
                SizeBytes = report.SizeBytes > 0 ? report.SizeBytes : null,
                Scrub = report.Scrub is not { } scrub ? null : new ScrubReport
                {
                    RegionsNotCompared = scrub.RegionsNotCompared, BlocksRepaired = scrub.BlocksRepaired,
                    BlocksNotRepaired = scrub.BlocksNotRepaired, IsBrokenOff = scrub.IsBrokenOff,
                },
                LacksLease = report.LacksLease,
                IsLimited = report.IsLimited,
            };
        }

        if (volume.Attachment is { } attachment && LossOf(volume, MemberOf(attachment.Node)) is { } loss)
        {
            return new WriterFacts { Stage = PrimaryStage.Ended, Epoch = attachment.Epoch, Problem = loss };
        }

        return null;
    }

    private string? LossOf(VolumeRecord volume, NodeRecord? node) => node is null ? null
        : ReportOf(node.Id)?.Lost?.FirstOrDefault(lost => lost.Id == volume.Id)?.Reason;

    private ReplicaFacts FactsOf(VolumeRecord volume, ReplicaRecord replica)
    {
        ReplicaStatus? status = StatusOf(volume, replica);
        return new ReplicaFacts
        {
            Id = replica.Id,
            Fault = status?.Fault ?? ReplicaFault.None,
            Image = status?.Image,
            IsVoided = status?.IsVoided ?? false,
            Configuration = status?.Configuration ?? 0,
            AllocatedBytes = status?.AllocatedBytes,
            CrowdingSnapshotBytes = status is { IsOpen: true } &&
                ReportOf(replica.Node)?.ScheduleSpaceBytes?.GetValueOrDefault(replica.Disk) == 0
                ? status.SnapshotBytes : null,
            CountsWhereWhole = PlaceOf(volume, replica)?.CountsWhereWhole ?? false,
            SlowLinkBytesPerSecond = PlaceOf(volume, replica)?.SlowLinkBytesPerSecond,
        };
    }

    /// <summary>The writer's report on a replica; null if there is none.</summary>
    public PlaceReport? PlaceOf(VolumeRecord volume, ReplicaRecord replica) =>
        AttachmentOf(volume)?.Places.FirstOrDefault(one => one.Place == replica.Place);

    private ReplicaView ReportedViewOf(VolumeRecord volume, ReplicaRecord replica)
    {
        ReplicaStatus? status = StatusOf(volume, replica);
        PlaceReport? place = PlaceOf(volume, replica);
        long? missing = status is { IsOpen: true } ? status.MissingRegions : place?.MissingRegions;
        ConfigurationRecord configuration = volume.Configuration;
        return new ReplicaView
        {
            Id = replica.Id,
            Node = MemberOf(replica.Node)?.Name ?? $"{replica.Node}",
            Disk = replica.StoredDisk,
            Decides = configuration.HasVoter(replica.Id),
            IsExcluded = volume.IsExcluded(replica.Id) ? true : null,
            Stage = StageOf(volume, status, place),
            MissingRegions = missing,
            CopiedBytesPerSecond = place?.CopiedBytesPerSecond,
            SecondsLeft = place?.CopiedBytesPerSecond is > 0 and { } rate && missing is { } regions
                ? (regions * StoreFormat.RegionBytes + rate - 1) / rate : null,
            Problem = ProblemOf(replica, status, place),
            Damage = status?.Damage ?? place?.Damage ?? volume.DamageOf(replica.Id),
            AllocatedBytes = status?.AllocatedBytes,
        };
    }

    private static ReplicaStage? StageOf(VolumeRecord volume, ReplicaStatus? status, PlaceReport? place)
    {
        // The writer of an idle volume has not noticed yet that a disk hangs.
        if (status is { IsOpen: false, Fault: ReplicaFault.DiskFailed } &&
            place?.Stage == ReplicaStage.InSync)
        {
            return ReplicaStage.Closed;
        }

        if (place?.Stage is { } stage)
        {
            return stage;
        }

        if (status is { IsOpen: false })
        {
            return ReplicaStage.Closed;
        }

        return status is not null && volume.Attachment is null ? ReplicaStage.Open : null;
    }

    private string? ProblemOf(ReplicaRecord replica, ReplicaStatus? status, PlaceReport? place)
    {
        if (status is { IsOpen: false })
        {
            return status.Problem;
        }

        if (place?.Stage == ReplicaStage.InSync)
        {
            return null;
        }

        if (place?.Problem is { } problem)
        {
            return status?.Fault.Explain(problem) ?? problem;
        }

        return status is null ? _answers.Problems.GetValueOrDefault(replica.Node) : null;
    }

    private SharerView SharerOf(VolumeRecord volume, uint node)
    {
        AttachmentReport? report = node == _lost ? null : _attachments.GetValueOrDefault((node, volume.Name));
        return new SharerView(
            MemberOf(node)?.Name ?? $"{node}", !volume.IsStandbyNode(node), report?.Device, report?.Nbd,
            (report?.Device ?? report?.Nbd ?? report?.VhostUser) is not null ? report!.Problem
            : _answers.Problems.GetValueOrDefault(node) ?? "its daemon has not started the volume",
            report?.VhostUser);
    }

    private AttachmentView? AttachmentViewOf(VolumeRecord volume)
    {
        if (volume.Attachment is not { } attachment)
        {
            return null;
        }

        AttachmentReport? report = AttachmentOf(volume);
        return new AttachmentView
        {
            Node = MemberOf(attachment.Node)?.Name ?? $"{attachment.Node}",
            Epoch = report?.Epoch ?? attachment.Epoch,
            Stage = report?.Stage,
            Device = report?.Device,
            DeviceSizeBytes = report?.DeviceSizeBytes,
            Nbd = report?.Nbd,
            VhostUser = report?.VhostUser,
            Nvme = NvmeOperations.ViewOf(this, volume),
            Acknowledges = report?.Acknowledges, OnQuorumLoss = report?.OnQuorumLoss,
            Problem = report is null
                ? _answers.Problems.GetValueOrDefault(attachment.Node) ??
                    "its daemon has not started the volume yet, or has stopped it"
                : report.Problem,
            Requested = AttachRequest.Of(attachment),
        };
    }
}
