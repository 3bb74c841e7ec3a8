using System.Text.Json.Serialization;
using Ublk.Backups;
using Ublk.Cli.Backup.Recovery;
using Ublk.Cli.Mounts;

namespace Ublk.Cli.Backup;

/// <summary>The result of 'backup init'.</summary>
internal sealed record InitReport(
    string Repository, bool IsEncrypted, IReadOnlyList<string> Recipients, int Format);

/// <summary>The result of 'backup upgrade'.</summary>
internal sealed record UpgradeReport(string Repository, int Format);

/// <summary>The result of 'backup list' and 'backup verify'.</summary>
/// <param name="Repository">Its address.</param>
/// <param name="Checked">How deep: listed, read, or restored.</param>
/// <param name="Backups">By volume, then oldest first.</param>
/// <param name="Flaws">What is damaged, but has a spare copy.</param>
internal sealed record BackupsReport(
    string Repository, string Checked, IReadOnlyList<BackupState> Backups, IReadOnlyList<string> Flaws);

/// <summary>The result of 'backup restore'.</summary>
internal sealed record RestoreReport(string Backup, string Path, long SizeBytes, long DataBytes)
{
    /// <summary>What could not be restored, and is zeros; null if all was.</summary>
    public IReadOnlyList<LostRange>? Lost { get; init; }
}

/// <summary>The result of 'backup protect' and 'backup unprotect'.</summary>
internal sealed record ProtectReport(string Backup, bool IsProtected);

/// <summary>A part of an image.</summary>
internal sealed record LostRange(long OffsetBytes, long LengthBytes);

[JsonSourceGenerationOptions(WriteIndented = true,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(InitReport))]
[JsonSerializable(typeof(UpgradeReport))]
[JsonSerializable(typeof(RecoveryPlan))]
[JsonSerializable(typeof(MountReport))]
[JsonSerializable(typeof(RunReport))]
[JsonSerializable(typeof(BackupsReport))]
[JsonSerializable(typeof(RestoreReport))]
[JsonSerializable(typeof(PruneReport))]
[JsonSerializable(typeof(ProtectReport))]
internal sealed partial class BackupJson : JsonSerializerContext;
