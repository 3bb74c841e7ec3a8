using Ublk.Common;
using Ublk.ControlPlane.Control;
using Ublk.Node.Disks;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>
/// What takes room on a source replica, in the order in which it gives way to the volumes' writes.
/// </summary>
internal enum SpaceUse
{
    /// <summary>A scheduled snapshot that nobody reads.</summary>
    Scheduled,

    /// <summary>An overlay, and what has been saved from it so far. Its work can be repeated.</summary>
    Cut,

    /// <summary>A scheduled snapshot with a reader.</summary>
    ScheduledAndRead,

    /// <summary>A snapshot that somebody has taken or still needs. It never gives way.</summary>
    Lasting,
}

/// <summary>A snapshot or a cut that takes room.</summary>
internal readonly record struct SpaceUser(string Id, SpaceUse Use, DateTimeOffset Since, long Bytes)
{
    /// <summary>What has been saved from a cut so far, beside <see cref="Bytes"/>.</summary>
    public long SavingBytes { get; init; }

    /// <summary>Whether its volume is a standby, whose rounds make it grow.</summary>
    public bool IsOfStandby { get; init; }

    /// <summary>Whether a round has taken it.</summary>
    public bool IsPoint { get; init; }
}

/// <summary>
/// Decides what a new snapshot may take, and what has to go. Scheduled snapshots go when the disk's last
/// free bytes, the reserve, are being used. For the others, the volumes' writes wait at the floor.
/// </summary>
/// <param name="DiskBytes">The size of the filesystem.</param>
internal sealed record SnapshotQuota(
    SnapshotRoom Room, long DiskBytes, long FreeBytes, IReadOnlyList<SpaceUser> Users)
{
    // The disk is watched as if it filled at this rate.
    private const double BytesPerSecond = 4L << 30;

    public long LimitBytes => Room.BytesOf(DiskBytes);

    public long ReserveBytes => DiskReserve.ForWrites(DiskBytes);

    /// <summary>What the volumes' writes leave free. Without snapshots, they may have all of it.</summary>
    public long FloorBytes => Users.Any(user => user.Use != SpaceUse.Cut) ? DiskReserve.Floor(DiskBytes) : 0;

    /// <summary>Whether the volumes' writes need the room.</summary>
    public bool IsDiskFull => FreeBytes < ReserveBytes;

    /// <summary>Names a user as VOLUME@NAME by its ID; null if it is no snapshot.</summary>
    public Func<string, string?>? TitleOf { get; init; }

    /// <summary>What a cut that is only read may take: no snapshot must keep a backup from it.</summary>
    public long TemporaryBytes => Math.Max(0, FreeBytes - ReserveBytes);

    /// <summary>What a snapshot may take. Scheduled snapshots do not count, because they give way.</summary>
    public long AvailableBytes => Math.Max(0, Math.Min(
        FreeBytes - ReserveBytes,
        LimitBytes - Users.Where(user => user.Use != SpaceUse.Scheduled)
            .Sum(user => user.Bytes + user.SavingBytes)));

    /// <summary>
    /// What a further copy of a snapshot may take. It pushes nothing out, and stays clear of the reserve, so
    /// that a copy which was dropped is not made again at once.
    /// </summary>
    public long SpareBytes => Math.Max(0, Math.Min(
        FreeBytes - (2 * ReserveBytes), LimitBytes - Users.Sum(user => user.Bytes + user.SavingBytes)));

    /// <inheritdoc cref="ReplicaSpace.UnusedShareBytes"/>
    public long? UnusedShareBytes =>
        Users.Any(user => user.Use is SpaceUse.Scheduled or SpaceUse.ScheduledAndRead)
            ? Math.Max(0, LimitBytes - Users.Sum(user => user.Bytes)) : null;

    /// <summary>What scheduled snapshots may take in the long run, with what they have now.</summary>
    public long ScheduleBytes => Math.Max(0,
        Math.Min(LimitBytes, FreeBytes - ReserveBytes + Users.Sum(user => user.Bytes + user.SavingBytes)) -
        Users.Where(user => user.Use > SpaceUse.ScheduledAndRead).Sum(user => user.Bytes));

    /// <summary>Why snapshots may take nothing, and what helps; null if they may.</summary>
    public string? Shortage
    {
        get
        {
            if (AvailableBytes > 0)
            {
                return null;
            }

            if (FreeBytes <= ReserveBytes)
            {
                return $"only {Sizes.Format(FreeBytes)} of its disk is free, and the last " +
                    $"{Sizes.Format(ReserveBytes)} are kept for the volumes' writes; free some space there";
            }

            SpaceUser largest = Users.Where(user => user.Use > SpaceUse.Cut)
                .OrderByDescending(user => user.Bytes).FirstOrDefault();
            string blame = largest.Bytes > 0 && TitleOf?.Invoke(largest.Id) is { } title
                ? $", and {title} takes {Sizes.Format(largest.Bytes)}" : "";
            return $"its snapshots may take only {Sizes.Format(LimitBytes)}{blame}; delete some, or raise " +
                "'serve --snapshot-room'";
        }
    }

    /// <summary>When to look again, so that the floor is still free then.</summary>
    public TimeSpan Pause => TimeSpan.FromSeconds(FreeBytes < FloorBytes ? 0.2
        : Math.Clamp((FreeBytes - DiskReserve.Floor(DiskBytes)) / BytesPerSecond, 0.02, 1));

    /// <summary>The next to go; null for none. A save that may still fail pushes nothing out.</summary>
    public SpaceUser? Victim => Candidates()
        .OrderBy(user => user.Use).ThenBy(user => user.Since).Cast<SpaceUser?>().FirstOrDefault();

    private IEnumerable<SpaceUser> Candidates()
    {
        if (IsDiskFull)
        {
            return Users.Where(user => user.Use != SpaceUse.Lasting);
        }

        if (Users.Sum(user => user.Bytes) <= LimitBytes)
        {
            return [];
        }

        // The rounds of standbys push only their own older points out.
        bool isByStandbys = Users.Where(user => !user.IsOfStandby).Sum(user => user.Bytes) <= LimitBytes;
        return Users.Where(user => user.Use == SpaceUse.Scheduled && (user.IsPoint || !isByStandbys));
    }
}
