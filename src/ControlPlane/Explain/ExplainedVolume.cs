using Ublk.ControlPlane.Contracts;

namespace Ublk.ControlPlane.Explain;

/// <summary>A volume with its findings, and the gist of them.</summary>
/// <param name="Findings">At least one finding, most severe first.</param>
internal record ExplainedVolume(VolumeView Volume, IReadOnlyList<Finding> Findings)
{
    /// <summary>In a filter, it is followed by a value of <see cref="Backup"/>.</summary>
    public const string BackupPrefix = "backup:";

    private const string Failed = "failed";

    /// <summary>The state of its backups: failed, late, none or good.</summary>
    public string Backup { get; } = BackupOf(Volume, Findings);

    /// <summary>The worst thing that is wrong with it now; null for none.</summary>
    public VolumeProblem? Problem { get; } = ProblemOf(Volume, Findings[0]);

    /// <summary>Whether a word is its health, the code of a finding, or the state of its backups.</summary>
    public bool HasState(string word) => Volume.Health == word ||
        Findings.Any(finding => finding.Code == word) ||
        (word.StartsWith(BackupPrefix, StringComparison.Ordinal) && word[BackupPrefix.Length..] == Backup);

    protected static bool IsUnwell(VolumeView volume) =>
        volume.Health is VolumeHealth.Degraded or VolumeHealth.Suspended or VolumeHealth.Unknown;

    private static VolumeProblem? ProblemOf(VolumeView volume, Finding worst)
    {
        if (worst.Severity is Severity.Critical or Severity.Warning)
        {
            return new VolumeProblem(worst.Severity, FindingSummaries.Of(worst.Code), worst.Code);
        }

        if (IsUnwell(volume))
        {
            return new VolumeProblem(Severity.Warning, $"the health is {volume.Health}", volume.Health);
        }

        // Only scheduled backups have findings.
        return volume.LastBackupFailure is null ? null
            : new VolumeProblem(Severity.Warning, "the last backup failed", BackupPrefix + Failed);
    }

    private static string BackupOf(VolumeView volume, IReadOnlyList<Finding> findings)
    {
        if (volume.LastBackupFailure is not null ||
            findings.Any(one => one.Code is FindingCode.BackupFailed or FindingCode.TrialRestoreFailed))
        {
            return Failed;
        }

        if (findings.Any(one => one.Code == FindingCode.BackupOverdue))
        {
            return "late";
        }

        return volume.LastBackup is null ? "none" : "good";
    }
}

/// <summary>Something that is wrong with a volume now.</summary>
/// <param name="Severity">warning or critical.</param>
/// <param name="Summary">A short clause that names no volume.</param>
/// <param name="Filter">The word that finds the volumes with this problem.</param>
internal sealed record VolumeProblem(string Severity, string Summary, string Filter);
