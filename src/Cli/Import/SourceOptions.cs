using System.CommandLine;
using System.CommandLine.Parsing;
using Ublk.Backups;
using Ublk.Cli.Backup;
using Ublk.Cli.Local;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Snapshots;

namespace Ublk.Cli.Import;

/// <summary>What a new volume is filled from.</summary>
/// <param name="Name">Names it in the metadata and in messages; a repeated command gives the same.</param>
internal sealed record FillSource(string Name, Func<Task<IFrozenImage>> OpenAsync)
{
    /// <summary>The snapshot that the cluster can clone by itself, as VOLUME@NAME; null for none.</summary>
    public string? Snapshot { get; init; }

    /// <summary>Whether the settings that a backup has kept are left out.</summary>
    public bool SkipsSettings { get; init; }

    /// <summary>Whether the command also looks after a backup's group, schedules and service.</summary>
    public bool IsRecovery { get; init; }
}

/// <summary>The options that give a new volume its contents.</summary>
internal sealed class SourceOptions(CompletionNames names)
{
    private readonly Option<string?> _snapshot = new("--from")
    {
        Description = "Create the volume as a clone of a snapshot", HelpName = "VOLUME@NAME",
    };

    private readonly Option<string?> _image = new("--from-image")
    {
        Description = "Fill the volume from a file or block device of this host: raw, or through qemu-img",
        HelpName = "FILE",
    };

    private readonly Option<string?> _backup = new("--from-backup")
    {
        Description = "Fill the volume from a backup: its name in 'backup list', or a volume's name for " +
            "its newest",
        HelpName = "REPO:BACKUP",
    };

    private readonly Option<string?> _format = new("--format")
    {
        Description = "Format of the image; needed unless its signature and its extension agree",
    };

    private readonly Option<bool> _follow = new(ImageFiles.FollowOption)
    {
        Description = "Also read the files that the image names: backing files, data files, vmdk extents. " +
            "An untrusted image can name any file of this host",
    };

    private readonly Option<bool> _noSettings = new("--no-settings")
    {
        Description = "Ignore the number of replicas, the settings and the labels that are stored in the " +
            "backup",
    };

    /// <summary>The options that name a source.</summary>
    public IReadOnlyList<Option> Sources => [_snapshot, _image, _backup];

    /// <summary>Adds the options to a command.</summary>
    public void AddTo(Command command)
    {
        _snapshot.CompletionSources.Add(_ => names.Snapshots);
        string[] formats = [ImageFiles.Raw, .. QemuImage.Drivers];
        _format.CompletionSources.Add(formats);
        AttachOptions.Range(
            _format, format => formats.Contains(format), $"{string.Join(", ", formats)}; vhd is called vpc");
        foreach (Option option in Sources.Concat(Details().Select(detail => detail.Option)))
        {
            command.Options.Add(option);
        }

        command.Validators.Add(Check);
    }

    /// <summary>The source that the user has named; null for an empty volume.</summary>
    public FillSource? Read(AdminSession session)
    {
        TimeProvider time = session.Context.Time;
        if (session.Value(_snapshot) is { } snapshot)
        {
            (string volume, string name) = SnapshotRules.Snapshot(snapshot);
            return Source($"snapshot {snapshot}", async () => await SnapshotReading.OpenAsync(
                session.Cluster, new ReadingRequest { Volume = volume, Snapshot = name }, time,
                session.Ended)) with { Snapshot = snapshot };
        }

        if (session.Value(_image) is { } file)
        {
            string path = Path.GetFullPath(file);
            return Source($"image {path}", () => ImageFiles.OpenAsync(
                path, session.Value(_format), session.Value(_follow), time, session.Ended));
        }

        return session.Value(_backup) is { } backup
            ? Backup(session, backup) with { SkipsSettings = session.Value(_noSettings) } : null;
    }

    private static FillSource Backup(AdminSession session, string text)
    {
        // A backup's name has no colon, and that of s3:// does not count.
        int colon = text.LastIndexOf(':');
        if (colon < 1 || text[(colon + 1)..] is "" or ['/', ..])
        {
            throw new CommandException(ExitCode.Usage,
                $"'{text}' is not a backup: use REPO:BACKUP",
                "see 'qublk backup list REPO'");
        }

        return Backup(session, text[..colon], text[(colon + 1)..]);
    }

    /// <summary>A backup, which is opened with the session's key and credentials.</summary>
    public static FillSource Backup(AdminSession session, string address, string backup)
    {
        string place = ScheduleRules.IsS3(address) ? address : Path.GetFullPath(address);
        return Source($"backup {place.TrimEnd('/')}:{backup}", async () => await BackupImage.OpenAsync(
            address, backup, session.Value(RepositoryOptions.CredentialsFile),
            session.Value(RepositoryOptions.KeyFile), session.Context.Time, session.Ended));
    }

    private static FillSource Source(string name, Func<Task<IFrozenImage>> open) =>
        new(ScheduleRules.Fitted(name), open);

    private (Option Option, Option Source)[] Details() =>
    [
        (_format, _image), (_follow, _image), (RepositoryOptions.KeyFile, _backup),
        (RepositoryOptions.CredentialsFile, _backup), (_noSettings, _backup),
    ];

    private void Check(CommandResult result)
    {
        bool IsGiven(Option option) => result.GetResult(option) is { Implicit: false };
        if (Sources.Where(IsGiven).ToArray() is [var first, var second, ..])
        {
            result.AddError($"{first.Name} and {second.Name} exclude each other");
        }

        foreach ((Option option, Option source) in Details())
        {
            if (IsGiven(option) && !IsGiven(source))
            {
                result.AddError($"{option.Name} requires {source.Name}");
            }
        }
    }
}
