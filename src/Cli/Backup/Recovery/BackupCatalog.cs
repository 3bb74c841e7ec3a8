using Ublk.Backups;
using Ublk.Common;
using Ublk.Wire.Ids;

namespace Ublk.Cli.Backup.Recovery;

/// <summary>The backups that a recovery may choose from, with their first lines.</summary>
internal sealed class BackupCatalog
{
    private readonly ILookup<string, string> _byVolume;
    private readonly Dictionary<string, Manifest> _heads;
    private readonly Dictionary<VolumeId, string> _clusters = [];

    private BackupCatalog(IEnumerable<string> names, Dictionary<string, Manifest> heads)
    {
        (All, _heads) = ([.. names], heads);
        _byVolume = All.ToLookup(BackupNames.VolumeOf, StringComparer.Ordinal);

        // The backups of release 0.5 name no cluster, but a later one of the same volume does.
        foreach (Manifest head in heads.Values.Where(head => head.Source.Cluster is not null))
        {
            _clusters[head.Mark.Volume] = head.Source.Cluster!;
        }
    }

    /// <summary>By volume, then oldest first.</summary>
    public IReadOnlyList<string> All { get; }

    public IEnumerable<string> Volumes => _byVolume.Select(volume => volume.Key);

    /// <summary>What the operator should know about its clusters.</summary>
    public string? Note { get; private init; }

    /// <param name="before">Later backups do not count; null for no limit.</param>
    public static async Task<BackupCatalog> ReadAsync(
        BackupRepository repository, DateTimeOffset? before, CancellationToken ended)
    {
        IReadOnlyList<string> all = await repository.BackupsAsync(ended);
        Dictionary<string, Manifest> heads = await repository.ReadHeadsAsync(all, ended)
            .Where(one => one.Head is not null)
            .ToDictionaryAsync(one => one.Name, one => one.Head!, StringComparer.Ordinal, ended);

        // The first lines have no checksum, so a cluster is believed only from a whole manifest.
        HashSet<string> clusters = new(StringComparer.Ordinal);
        foreach ((string name, Manifest head) in heads.ToArray())
        {
            if (head.Source.Cluster is not { } named || clusters.Contains(named))
            {
                continue;
            }

            if (await repository.TryReadAsync(name, ended) is ({ }, _))
            {
                _ = clusters.Add(named);
            }
            else
            {
                _ = heads.Remove(name);
            }
        }

        return new(all.Where(name => before is null || BackupNames.TimeOf(name) < before), heads);
    }

    /// <summary>Leaves out the backups of other clusters.</summary>
    /// <param name="cluster">Its ID, or the beginning of that.</param>
    /// <param name="begun">Backups that stay in any case.</param>
    public BackupCatalog Only(string cluster, IEnumerable<string> begun)
    {
        bool IsOwn(string name) => ClusterOf(name)?.StartsWith(cluster, StringComparison.Ordinal) == true;
        if (!_clusters.Values.Any(known => known.StartsWith(cluster, StringComparison.Ordinal)))
        {
            return new([], _heads);
        }

        // A damaged manifest stays too, so that the plan says that it is passed over.
        HashSet<string> own = [.. All.Where(IsOwn).Select(BackupNames.VolumeOf)], kept = [.. begun];
        kept.UnionWith(All.Where(name => own.Contains(BackupNames.VolumeOf(name))
            ? IsOwn(name) || HeadOf(name) is null : ClusterOf(name) is null));
        string[] others = [.. Volumes.Except(kept.Select(BackupNames.VolumeOf), StringComparer.Ordinal)];
        return new(All.Where(kept.Contains), _heads)
        {
            Note = others is [] ? null : $"Only other clusters have backed up {AdminTables.NamesOf(others)}.",
        };
    }

    /// <summary>Null if no manifest says so.</summary>
    public string? ClusterOf(string backup) =>
        HeadOf(backup) is { } head ? _clusters.GetValueOrDefault(head.Mark.Volume) : null;

    /// <summary>A volume's backups, oldest first.</summary>
    public IEnumerable<string> Of(string volume) => _byVolume[volume];

    /// <summary>Null if the manifest is damaged.</summary>
    public Manifest? HeadOf(string backup) => _heads.GetValueOrDefault(backup);

    /// <summary>Whether it is known that all backups under a name are of one cluster.</summary>
    public bool HasOneCluster(string volume) =>
        Of(volume).Where(_heads.ContainsKey).Select(ClusterOf).Distinct(StringComparer.Ordinal).ToArray()
            is [not null];

    /// <summary>Whether a schedule of a backup's volume has stored backups here.</summary>
    /// <param name="schedule">Null for the volume's own.</param>
    public bool IsFilledBy(Manifest backup, string? schedule) => Of(backup.Source.Volume)
        .Any(name => HeadOf(name)?.Source.Owner?.Schedule == $"{backup.Mark.Volume}/{schedule}");

    /// <exception cref="CommandException">The backups are of several clusters.</exception>
    public void RequireOneCluster()
    {
        string[] clusters =
        [
            .. from own in All.GroupBy(ClusterOf, StringComparer.Ordinal)
               where own.Key is not null
               let volumes = AdminTables.NamesOf(own.Select(BackupNames.VolumeOf))
               select $"\n  --from-cluster {own.Key}: {volumes}, up to {own.Max(BackupNames.TimeOf):u}",
        ];
        if (clusters.Length > 1)
        {
            throw new CommandException(ExitCode.Usage,
                $"the repository has backups of {clusters.Length} clusters",
                $"add one of these:{string.Concat(clusters)}");
        }
    }
}
