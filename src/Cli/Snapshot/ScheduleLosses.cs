using Ublk.Backups;
using Ublk.Cli.Backup;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Snapshot;

/// <summary>
/// Finds the snapshots or backups that a schedule would delete at once, and that would otherwise stay; and
/// the backups that it would end. It asks the same rules as the scheduler, so it also finds what a schedule
/// takes over from a cleared one.
/// </summary>
/// <param name="wanted">The schedule that is about to be set; without a name, its volume's own.</param>
internal sealed class ScheduleLosses(AdminSession session, NamedSchedule wanted)
{
    /// <exception cref="CommandException">Something would go, and the operator has not agreed.</exception>
    public async Task ConfirmAsync()
    {
        if (!session.Value(AdminVerb.Yes) && await FindAsync() is { } loss)
        {
            session.Confirm(
                $"this schedule {loss}", wanted.Name is null ? "volume" : "schedule",
                wanted.Name ?? wanted.Volumes![0]);
        }
    }

    /// <summary>What the schedule would delete or end, as a predicate; null for nothing.</summary>
    public async Task<string?> FindAsync()
    {
        IReadOnlyList<VolumeView> all = await session.Cluster.CallAsync(VolumeApi.Volumes, session.Ended);
        VolumeView[] volumes = [.. all.Where(wanted.Covers)];
        string?[] losses = [await DescribeAsync(volumes), EndOfBackups(wanted.Name is null ? volumes : all)];
        return string.Join(", and ", losses.OfType<string>()) is [_, ..] loss ? loss : null;
    }

    /// <summary>What schedules would delete or end because of new labels; null for nothing.</summary>
    /// <param name="changes">An empty value removes its label.</param>
    public static async Task<string?> OfLabelsAsync(
        AdminSession session, VolumeView volume, IReadOnlyDictionary<string, string> changes)
    {
        if (volume is { Snapshots: null, LastBackup: null, LastBackupFailure: null, Schedules: null or [] })
        {
            return null;
        }

        var labels = changes.UnionBy(volume.Labels ?? changes, label => label.Key, StringComparer.Ordinal)
            .Where(label => label.Value is not "").ToDictionary(StringComparer.Ordinal);
        List<string> lost = [];
        foreach (NamedSchedule one in await session.Cluster.CallAsync(SnapshotApi.Schedules, session.Ended))
        {
            bool isCovered = volume.AllSchedules().Any(one.IsSameAs);
            bool staysCovered = one.Covers(volume with { Labels = labels });
            if (isCovered && !staysCovered && one.Backups is { } backups)
            {
                lost.Add($"schedule {one.Name} no longer backs up {volume.Name} to {backups.Repository}");
            }

            if (!isCovered && staysCovered &&
                await new ScheduleLosses(session, one).OfNewcomerAsync(volume) is { } loss)
            {
                lost.Add($"schedule {one.Name} {loss}");
            }
        }

        return lost is [] ? null : $"with these labels, {string.Join("; ", lost)}";
    }

    private static IEnumerable<RetentionRule> RulesOf(NamedSchedule schedule) =>
        schedule.Snapshots is { } counts ? SnapshotRules.RecordOf(counts).Rules(schedule.Name ?? "") : [];

    private async Task<string?> DescribeAsync(VolumeView[] volumes)
    {
        string[] lost = wanted.Backups is { } backups
            ? await BackupsAsync(backups, volumes) : await SnapshotsAsync(volumes);
        string count = Phrase.Count(lost.Length, wanted.Backups is null ? "snapshot" : "backup");
        return lost is [] ? null : $"will delete {count}: {Phrase.Some(lost)}";
    }

    // 'set' replaces the whole schedule, and no alert tells of a volume that has none.
    private string? EndOfBackups(IEnumerable<VolumeView> volumes)
    {
        string[] ended =
        [
            .. from volume in volumes
               from former in volume.AllSchedules()
               where wanted.Backups is not null && former.Backups is not null && former.Name == wanted.Name &&
                   (!wanted.Covers(volume) || former.Backups.Repository != wanted.Backups.Repository)
               select $"{volume.Name} to {former.Backups!.Repository}",
        ];
        return ended is [] ? null : $"replaces another, and so ends the backups of {Phrase.Some(ended)}";
    }

    // A label can be set on any host, and the repository may be within reach of only the schedule's node.
    private async Task<string?> OfNewcomerAsync(VolumeView volume)
    {
        if (wanted.Backups is not null && volume is { LastBackup: null, LastBackupFailure: null })
        {
            return null;
        }

        try
        {
            return await DescribeAsync([volume]);
        }
        catch (Exception failure) when (wanted.Backups is { } backups && ExitCodes.Of(failure) is not null)
        {
            return $"may delete backups that it has made earlier in {backups.Repository}, which this host " +
                "cannot read";
        }
    }

    // The daemon's clock may be ahead of this host's.
    private DateTimeOffset NowAfter(IEnumerable<DateTimeOffset> moments) =>
        moments.Append(session.Context.Time.GetUtcNow()).Max();

    private async Task<string[]> SnapshotsAsync(VolumeView[] volumes)
    {
        ILookup<string, SnapshotView> all =
            (await session.Cluster.CallAsync(SnapshotApi.Snapshots, session.Ended)).Snapshots
            .ToLookup(one => one.Volume, StringComparer.Ordinal);
        return [.. volumes.SelectMany(volume => SnapshotsOf(volume, all[volume.Name]))];
    }

    private IEnumerable<string> SnapshotsOf(VolumeView volume, IEnumerable<SnapshotView> snapshots)
    {
        ScheduledSnapshot[] known =
        [
            .. snapshots.Where(one => one.IsScheduled).Select(one => ScheduledSnapshot.Named(
                one.Name, [.. one.Rules?.Select(by => new RetentionRule(by.Schedule, by.Period, 0)) ?? []]))
                .OfType<ScheduledSnapshot>(),
        ];
        DateTimeOffset now = NowAfter(known.Select(one => one.At));
        IEnumerable<string> ExpiredBy(IEnumerable<NamedSchedule> schedules) =>
            new SnapshotTimetable([.. schedules.SelectMany(RulesOf)], known, now).ExpiredByNextRound()
                .Select(one => $"{volume.Name}@{one.Name}");

        NamedSchedule[] before = volume.AllSchedules();
        return ExpiredBy(before.Where(one => one.Name != wanted.Name).Append(wanted))
            .Except(ExpiredBy(before), StringComparer.Ordinal);
    }

    private async Task<string[]> BackupsAsync(BackupScheduleSettings schedule, VolumeView[] volumes)
    {
        BackupScheduleSettings? FormerOf(VolumeView volume) => volume.AllSchedules().FirstOrDefault(
            one => one.Name == wanted.Name && one.Backups?.Repository == schedule.Repository)?.Backups;

        BackupRetention? keep = SnapshotRules.RetentionOf(schedule);
        VolumeView[] changed = Array.FindAll(volumes, one => FormerOf(one) is not { } former ||
            SnapshotRules.RetentionOf(former) != keep || former.TimeZone != schedule.TimeZone);
        if (keep is null || changed is [])
        {
            return [];
        }

        Dictionary<string, Manifest> heads = await HeadsAsync(schedule);
        return
        [
            .. changed.GroupBy(FormerOf).SelectMany(alike => ExpiredBy(schedule, alike, heads)
                .Except(ExpiredBy(alike.Key, alike, heads), StringComparer.Ordinal))
                .Distinct(StringComparer.Ordinal).Order(StringComparer.Ordinal),
        ];
    }

    // Without the manifests that cannot be read: a prune deletes none of those.
    private async Task<Dictionary<string, Manifest>> HeadsAsync(BackupScheduleSettings schedule)
    {
        using BackupRepository repository = await BackupRepository.OpenAsync(
            ObjectStores.Open(schedule.Repository, schedule.CredentialsFile, session.Context.Time),
            session.Ended);
        HashSet<string> spared = await repository.ProtectedAsync(session.Ended);
        Dictionary<string, Manifest> heads = new(StringComparer.Ordinal);
        await foreach ((string name, Manifest? head) in
            repository.ReadHeadsAsync(await repository.BackupsAsync(session.Ended), session.Ended))
        {
            // Retention neither counts nor deletes a group that has a protected member.
            if (head?.Id == name && !head.Source.Members.Append(name).Any(spared.Contains))
            {
                heads[name] = head;
            }
        }

        return heads;
    }

    private IEnumerable<string> ExpiredBy(
        BackupScheduleSettings? schedule, IEnumerable<VolumeView> volumes, Dictionary<string, Manifest> heads)
    {
        if (schedule is null || SnapshotRules.RetentionOf(schedule) is not { } keep)
        {
            return [];
        }

        Retention retention = OrderedWork.RetentionOf(keep, schedule.Every ?? Period.Day, schedule.TimeZone);
        var request = new PruneRequest(Volume: null, retention, Delete: [], TakesUnfinished: false)
        {
            Owners = [.. volumes.Select(one => OrderedWork.OwnerOf(one.Id, wanted.Name, keep))],
        };
        DateTimeOffset now = NowAfter(heads.Keys.Select(BackupNames.TimeOf).OfType<DateTimeOffset>());
        var expiry =
            new Expiry(request, [.. heads.Keys], heads, new HashSet<string>(StringComparer.Ordinal), now);
        return heads.Keys.Except(expiry.Kept(damaged: [], countsNext: true), StringComparer.Ordinal);
    }
}
