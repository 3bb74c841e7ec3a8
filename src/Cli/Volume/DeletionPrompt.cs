using Ublk.Cli.Backup;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Volume;

/// <summary>Shows what a deletion destroys, so that the operator notices a wrong volume.</summary>
internal static class DeletionPrompt
{
    /// <returns>The manual snapshots that go with it, in words; null for none.</returns>
    /// <exception cref="CommandException">The operator has not confirmed the deletion.</exception>
    public static async Task<string?> ConfirmAsync(AdminSession session, string name)
    {
        if (session.WouldAsk && (await session.Cluster.CallAsync(VolumeApi.Volumes, session.Ended))
            .FirstOrDefault(one => one.Name == name) is { } volume)
        {
            session.Output.Remark(Describe(volume, session.Context.Time.GetUtcNow()));
        }

        string? manual = await Losses.OfDeletionAsync(session, name);
        session.Confirm(
            $"volume {name} will be deleted, with its data and snapshots" +
            (manual is null ? "" : $", including {manual}"),
            "volume", name);
        return manual;
    }

    private static string Describe(VolumeView volume, DateTimeOffset now)
    {
        string When(DateTimeOffset? at) => at is not { } moment ? "an unknown time"
            : $"{moment:u} ({Durations.Format(Math.Max(0, (long)(now - moment).TotalSeconds))} ago)";

        string size = Sizes.Format(volume.SizeBytes);
        string data = volume.UsedBytes() is { } used ? $"{Sizes.Format(used)} used of {size}"
            : $"up to {size}; no complete replica answers";
        string snapshots = volume.Snapshots is { } kept
            ? $"{kept.Count}; the newest is of {When(kept.NewestAt)}" : "none";
        string backup = BackupTables.GoodOnesOf(volume).MaxBy(one => one.At) is { } good
            ? $"{When(good.At)} in {good.Repository}" : "none that the cluster knows of";
        if (volume.LastBackupFailure is { } failure)
        {
            backup += $"; an attempt failed at {When(failure.At)}";
        }

        return $"data:        {data}\nsnapshots:   {snapshots}\nlast backup: {backup}";
    }
}
