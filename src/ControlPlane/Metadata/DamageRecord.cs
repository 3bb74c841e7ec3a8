namespace Ublk.ControlPlane.Metadata;

/// <summary>Damage that a scrub, a snapshot or a read has found. It lasts until a scrub finds none.</summary>
/// <param name="Replica">The replica with the wrong data; null if nobody knows which one it is.</param>
/// <param name="Text">What was found, as a clause.</param>
/// <param name="Snapshot">The ID of the snapshot whose copy is damaged; null for the replica's image.</param>
internal sealed record DamageRecord(uint? Replica, string Text, string? Snapshot = null);

/// <summary>Stores findings, and clears others. A finding replaces an older one about its subject.</summary>
/// <param name="Owner">The ID of their volume.</param>
internal sealed record ReportDamage(
    string Owner, IReadOnlyList<DamageRecord> Found, IReadOnlyList<DamageRecord> Cleared) : ClusterCommand;
