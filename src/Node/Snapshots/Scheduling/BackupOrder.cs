using System.Text.Json.Serialization;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Snapshots.Scheduling;

internal enum BackupOrderKind
{
    /// <summary>Backs up the groups at one moment.</summary>
    Run,

    /// <summary>Deletes the old backups that the schedules of the groups have made.</summary>
    Prune,

    /// <summary>Restores a backup on trial, with the others of its group.</summary>
    Trial,

    /// <summary>Opens the repository, and looks for a backup if one is named.</summary>
    Probe,
}

/// <summary>A volume, and the schedule for which it is backed up.</summary>
/// <param name="Schedule">Null for its own.</param>
internal sealed record OrderedVolume(string Name, string Id, string? Schedule);

/// <summary>What the daemon asks of a <see cref="BackupChild"/>.</summary>
internal sealed record BackupOrder(BackupOrderKind Kind, BackupScheduleRecord Schedule)
{
    public IReadOnlyList<OrderedVolume[]> Groups { get; init; } = [];

    /// <summary>The daemon's admin socket.</summary>
    public string? Socket { get; init; }

    /// <summary>The backup that is tried or looked for.</summary>
    public string? Backup { get; init; }

    /// <summary>The directory for the image of a trial; null if none is written.</summary>
    public string? Scratch { get; init; }

    /// <param name="groups">Their schedules differ only in what the order does not use.</param>
    public static BackupOrder For(BackupOrderKind kind, params IReadOnlyList<ScheduledBackup[]> groups) =>
        new(kind, groups[0][0].Schedule)
        {
            Groups =
            [
                .. groups.Select(group => Array.ConvertAll(
                    group, one => new OrderedVolume(one.Volume.Name, one.Volume.Id, one.Schedule.Name))),
            ],
        };
}

/// <summary>How an order has ended.</summary>
/// <param name="Problem">Null if it has succeeded.</param>
internal sealed record BackupResult(string? Problem = null, bool IsRepositoryFull = false);

/// <summary>
/// A line of a child's output. It has one of these members, and the last line has the result.
/// </summary>
internal sealed record BackupNews
{
    /// <summary>How much is done, 0 to 1.</summary>
    public double? Part { get; init; }

    /// <summary>What it waits for, or has noticed.</summary>
    public string? Remark { get; init; }

    /// <summary>What an operator must learn even if the order succeeds.</summary>
    public string? Warning { get; init; }

    public BackupResult? Result { get; init; }
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull, UseStringEnumConverter = true)]
[JsonSerializable(typeof(BackupOrder))]
[JsonSerializable(typeof(BackupNews))]
internal sealed partial class BackupOrderJson : JsonSerializerContext;
