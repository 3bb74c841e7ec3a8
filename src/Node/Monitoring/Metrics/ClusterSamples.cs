using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Replication.Store;

namespace Ublk.Node.Monitoring.Metrics;

/// <summary>Turns a look at the whole cluster into samples.</summary>
internal static class ClusterSamples
{
    public static IEnumerable<Sample> Of(ObservedCluster observed) => observed.Nodes
        .Select(node => new Sample(MetricCatalog.NodeReachable, [node.Name], node.IsReachable ? 1 : 0))
        .Concat(observed.Nodes.Where(node => node.IsWitness)
            .Select(node => new Sample(MetricCatalog.Witness, [node.Name], 1)))
        .Concat(observed.ExpiringAccesses.DistinctBy(access => access.Name, StringComparer.Ordinal).Select(
            access => new Sample(
                MetricCatalog.AccessExpiry, [access.Name], access.ExpiresAt.ToUnixTimeSeconds())))
        .Concat(observed.Services.Select(service => new Sample(
            MetricCatalog.ServiceState, [service.Name, service.Node ?? "", ValueWords.Of(service.State)], 1)))
        .Concat(observed.State.Volumes.SelectMany(
            volume => Of(observed.FactsOf(volume)).Concat(OfPolicies(volume))));

    public static IEnumerable<Sample> Of(VolumeFacts facts)
    {
        string volume = facts.Record.Name;
        foreach ((string code, string severity) in VolumeExplainer.Explain(facts)
            .Select(finding => (finding.Code, finding.Severity)).Distinct())
        {
            yield return new(MetricCatalog.Finding, [volume, code, severity], 1);
        }

        if (facts.Record.Standing == VolumeStanding.Ready)
        {
            yield return new(MetricCatalog.SpareReplicas, [volume], SpareOf(new VolumeSituation(facts)));
        }

        if (facts.Record is { Degrade: DegradePolicy.Auto } or { Wanted: not null })
        {
            yield return new(MetricCatalog.ExcludedReplicas, [volume],
                facts.Record.Replicas.Count(replica => facts.Record.IsExcluded(replica.Id)));
        }

        if (facts.Backups.Count > 0 || facts.Record.Backups?.LastGood is not null)
        {
            BackupResultRecord? good = facts.Record.Backups?.UnlessLost(facts.Record.Backups.LastGood);
            yield return new(MetricCatalog.BackupSuccess, [volume], (good?.AtMs ?? 0) / 1000.0);
        }

        foreach (ScheduledBackupsView one in facts.View.ScheduledBackups ?? [])
        {
            yield return new(MetricCatalog.ScheduledBackupTime, [volume, one.Schedule ?? ""],
                (one.LastBackup?.At?.ToUnixTimeMilliseconds() ?? 0) / 1000.0);
        }

        if (facts.View.Standby?.AgeSeconds is { } age)
        {
            yield return new(MetricCatalog.StandbyAge, [volume], age);
        }

        if (facts.View.Snapshots is { } snapshots)
        {
            yield return new(MetricCatalog.Snapshots, [volume], snapshots.Count);
            yield return new(MetricCatalog.SnapshotBytes, [volume], snapshots.OwnBytes);
            yield return new(MetricCatalog.SnapshotTime, [volume], snapshots.NewestAt.ToUnixTimeSeconds());
        }

        if (facts.View.ScheduledSnapshots is { } scheduled)
        {
            yield return new(
                MetricCatalog.ScheduledSnapshotTime, [volume], scheduled.NewestAt?.ToUnixTimeSeconds() ?? 0);
        }

        foreach (NvmePathView path in facts.View.Attachment?.Nvme?.Paths ?? [])
        {
            yield return new(MetricCatalog.NvmePath, [volume, path.Node, ValueWords.Of(path.State)], 1);
        }

        foreach (ReplicaView replica in facts.View.Replicas)
        {
            string[] labels = [volume, $"{replica.Id}", replica.Node];
            yield return new(MetricCatalog.Stage, [.. labels, ValueWords.Of(replica.Stage)], 1);
            if (replica.MissingRegions is { } regions)
            {
                yield return new(MetricCatalog.MissingBytes, labels,
                    Math.Min(regions * StoreFormat.RegionBytes, facts.View.SizeBytes));
            }
        }
    }

    private static IEnumerable<Sample> OfPolicies(VolumeRecord volume)
    {
        (string name, VolumePolicies policies) = (volume.Name, volume.Policies);
        Sample[] all =
        [
            new(MetricCatalog.VolumeInfo, [name, volume.Id], 1),
            new(MetricCatalog.WantedReplicas, [name], policies.Goal?.Replicas ?? 0),
            new(MetricCatalog.Limit, [name, "requests"], policies.Limits.Iops),
            new(MetricCatalog.Limit, [name, "bytes"], policies.Limits.BytesPerSecond),
            .. policies.Labels?.Select(
                label => new Sample(MetricCatalog.VolumeLabel, [name, label.Key, label.Value], 1)) ?? [],
        ];
        return all.Where(sample => sample.Value > 0);
    }

    // Exclusions count for one loss only: the next depends on the voters that are left by then.
    private static int SpareOf(VolumeSituation s) => (s.Phase, QuorumSpareOf(s)) switch
    {
        (VolumePhase.Serving, 0) when s.NextLoss is { Excludes: true } => 1,
        (not VolumePhase.Serving, <= 0) when s.Survival.GoesOn =>
            s.Survival.Left.All(lost => s.SurvivalWithout(lost).GoesOn) ? 1 : 0,
        (_, int spare) => spare,
    };

    // A served volume needs W replicas in sync in each group. Any other needs what it takes to attach it:
    // promises, and one of the three ways of VolumeSituation.CanRecover to find the writes.
    private static int QuorumSpareOf(VolumeSituation s) =>
        s.Phase == VolumePhase.Serving ? s.Spare : SpareToAttach(s);

    private static int SpareToAttach(VolumeSituation s) => Math.Min(
        s.Groups.Min(group => group.Answering - group.PromiseQuorum),
        ((int[])
        [
            s.Groups.Min(group => group.Sound - group.RecoveryQuorum),
            s.Groups.Min(group => group.Answering - group.Replicas),
            s.Groups.Min(group => group.Voided - group.WriteQuorum),
        ]).Max());
}
