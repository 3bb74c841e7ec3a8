using System.Collections.Concurrent;
using Ublk.Backups.Packs;

namespace Ublk.Backups;

/// <summary>A chunk or a pack as the store lists it.</summary>
/// <param name="IsArchived">Whether it can be read only after it has been ordered from an archive.</param>
/// <param name="IsNeeded">Whether a prune has found a backup that needs it.</param>
internal readonly record struct ListedObject(
    int SizeBytes, DateTimeOffset Written, bool IsPack, bool IsArchived, bool IsNeeded = false);

/// <summary>The chunks and packs that a repository lists.</summary>
internal sealed class ChunkIndex
{
    private readonly ConcurrentDictionary<ChunkName, bool> _damaged = new();

    public Dictionary<ChunkName, ListedObject> Objects { get; } = [];

    /// <summary>Those that a verification, a restore or a run has found damaged.</summary>
    public IEnumerable<ChunkName> Damaged => _damaged.Keys;

    /// <summary>Whether archived ones count as present, because the operator may have ordered them.</summary>
    public bool TrustsArchive { get; set; }

    public bool IsDamaged(ChunkName name) => _damaged.ContainsKey(name);

    public void Distrust(ChunkName name) => _damaged[name] = true;

    /// <summary>Whether an object is there, and nothing is known against it.</summary>
    public bool Has(ChunkName name) =>
        Objects.GetValueOrDefault(name) is { SizeBytes: > 0 } found &&
        found.SizeBytes == (PackSeal.SizeOf(name) ?? found.SizeBytes) &&
        (TrustsArchive || !found.IsArchived) && !IsDamaged(name);
}
