using System.Collections.ObjectModel;
using System.Globalization;
using Ublk.Cli.Volume;
using Ublk.ControlPlane.Contracts;
using Ublk.Wire.Blocks;

namespace Ublk.Cli.Apply;

/// <summary>The keys of a volume file. Those that are options of a command too have the same names.</summary>
internal static class VolumeKeys
{
    public const string Volumes = "volumes";
    public const string Services = "services";
    public const string SnapshotSchedules = "snapshot-schedules";
    public const string BackupSchedules = "backup-schedules";
    public const string Units = "units";
    public const string Address = "address";
    public const string Check = "check";
    public const string MountOptions = "mount-options";
    public const string Hosts = "hosts";
    public const string StartTimeout = "start-timeout";
    public const string StopTimeout = "stop-timeout";
    public const string MaxRestarts = "max-restarts";
    public const string Name = "name";
    public const string State = "state";
    public const string Size = "size";
    public const string Replicas = "replicas";
    public const string Nodes = "nodes";
    public const string Quorum = "quorum";
    public const string Checksums = "checksums";
    public const string BlockSize = "block-size";
    public const string FailureDomain = "failure-domain";
    public const string AllowDegraded = "allow-degraded";
    public const string Class = "class";
    public const string Labels = "labels";
    public const string Attachment = "attachment";
    public const string Standby = "standby";
    public const string With = "with";
    public const string Source = "source";
    public const string Node = "node";
    public const string Ublk = "ublk";
    public const string Nbd = "nbd";
    public const string VhostUser = "vhost-user";
    public const string Nvme = "nvme";
    public const string NvmeSecret = "nvme-secret";
    public const string ReadOnly = "read-only";
    public const string TlsCert = "tls-cert";
    public const string TlsKey = "tls-key";
    public const string TlsCa = "tls-ca";
    public const string Insecure = "insecure";

    /// <summary>
    /// The value of <see cref="State"/> that deletes, and of <see cref="Attachment"/> that detaches.
    /// </summary>
    public const string Absent = "absent";
}

/// <summary>A volume as it is wanted. What is null may be anything, and is left as it is.</summary>
internal sealed record VolumeSpec
{
    public required string Name { get; init; }

    /// <summary>Whether the volume is to be deleted.</summary>
    public bool IsAbsent { get; init; }

    public long? SizeBytes { get; init; }

    /// <summary>The number of replicas.</summary>
    public int? Replicas { get; init; }

    /// <summary>The nodes of the replicas.</summary>
    public IReadOnlyList<string>? Nodes { get; init; }

    public int? WriteQuorum { get; init; }

    public bool? HasChecksums { get; init; }

    public int? BlockBytes { get; init; }

    /// <summary>The values of <see cref="VolumeSetting.All"/>.</summary>
    public VolumeSettings Settings { get; init; } = new();

    /// <summary>Whether each new replica needs a failure domain of its own.</summary>
    public bool RequiresDomains { get; init; }

    /// <summary>Whether it may be created with fewer replicas.</summary>
    public bool AllowsDegraded { get; init; }

    /// <summary>The labels that count; one with an empty value is to be absent.</summary>
    public IReadOnlyDictionary<string, string> Labels { get; init; } =
        ReadOnlyDictionary<string, string>.Empty;

    /// <summary>Where it is attached. A request without frontends leaves them as they are.</summary>
    public AttachRequest? Attachment { get; init; }

    /// <summary>Whether it is to be attached nowhere.</summary>
    public bool IsDetached { get; init; }

    /// <summary>The standby that it is the first volume of; its access is a name or a path.</summary>
    public StandbyRequest? Standby { get; init; }

    /// <summary>If it is not null, the entry describes this service instead of a volume.</summary>
    public ServiceRequest? Service { get; init; }

    /// <summary>If it is not null, the entry describes this schedule instead of a volume.</summary>
    public NamedSchedule? Schedule { get; init; }

    public bool IsVolume => Service is null && Schedule is null;

    /// <summary>What messages call the entry.</summary>
    public string Title => (Service, Schedule) switch
    {
        ({ }, _) => $"service {Name}",
        (_, { } schedule) => $"{(schedule.Backups is null ? "snapshot" : "backup")} schedule " +
            (schedule.Name ?? $"of volume {Name}"),
        _ => $"volume {Name}",
    };

    /// <summary>The line of each key in its file.</summary>
    public IReadOnlyDictionary<string, int> Lines { get; init; } =
        new Dictionary<string, int>(StringComparer.Ordinal);

    /// <summary>The line of a key, or else that of the entry's name or volumes.</summary>
    public int LineOf(string key) => Lines.GetValueOrDefault(
        key, Lines.GetValueOrDefault(VolumeKeys.Name, Lines.GetValueOrDefault(VolumeKeys.Volumes)));

    /// <summary>The request that creates it.</summary>
    public VolumeRequest ToRequest()
    {
        var request = new VolumeRequest
        {
            Name = Name,
            SizeBytes = SizeBytes ?? 0,
            Replicas = Replicas ?? 0,
            WriteQuorum = WriteQuorum ?? 0,
            HasChecksums = HasChecksums ?? false,
            RequiresDomains = RequiresDomains,
            Nodes = Nodes ?? [],
            AllowsDegraded = AllowsDegraded ? true : null,
            Labels = Labels.Where(label => label.Value.Length > 0)
                .ToDictionary(StringComparer.Ordinal) is { Count: > 0 } labels ? labels : null,
        };
        return VolumeSetting.All.Aggregate(
            request with { BlockBytes = BlockBytes ?? request.BlockBytes },
            (partial, setting) => setting.AddTo(partial, Settings));
    }

    /// <summary>How a volume differs, apart from its attachment.</summary>
    public IEnumerable<Difference> DifferencesOf(VolumeView volume)
    {
        string[] nodes = [.. volume.Replicas.Where(one => one.IsWanted()).Select(one => one.Node)];
        return Difference.Among(
        [
            (VolumeKeys.Size, ByteSize.Exact(volume.SizeBytes),
                SizeBytes is { } size ? ByteSize.Exact(size) : null),
            (VolumeKeys.Replicas, Text(volume.GoalReplicas()), Text(Replicas)),
            (VolumeKeys.Nodes, Text(nodes), Text(Nodes)),
            (VolumeKeys.Quorum, Text(volume.GoalQuorum()), Text(WriteQuorum)),
            (VolumeKeys.Checksums, Text(volume.HasChecksums), Text(HasChecksums)),
            (VolumeKeys.BlockSize, Text(volume.BlockBytes), Text(BlockBytes)),
            .. VolumeSetting.All.Select(one => (one.Key, one.WordOf(volume), one.WordOf(Settings))),
        ]).Concat(LabelDifferencesOf(volume));
    }

    public IEnumerable<Difference> LabelDifferencesOf(VolumeView volume) => Difference.Among(
        [.. Labels.Select(label =>
            ($"label {label.Key}", volume.Labels?.GetValueOrDefault(label.Key), (string?)label.Value))]);

    private static string? Text(int? number) => number?.ToString(CultureInfo.InvariantCulture);

    private static string? Text(bool? flag) => flag switch { true => "true", false => "false", null => null };

    private static string? Text(IEnumerable<string>? names) =>
        names is null ? null : $"[{string.Join(", ", names.Order(StringComparer.Ordinal))}]";
}
