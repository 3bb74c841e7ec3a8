using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.State;
using Key = Ublk.Cli.Apply.VolumeKeys;

namespace Ublk.Cli.Apply;

internal enum EntryState
{
    Present,
    Absent,
}

/// <summary>A file that describes volumes, services and schedules (docs/reference/volume-file.md).</summary>
/// <param name="Name">Its name, for messages.</param>
internal sealed record VolumeFile(string Name, IReadOnlyList<VolumeSpec> Volumes)
{
    private const int MaxShownProblems = 20;
    private const int SmallBlockBytes = 512;
    private const int LargeBlockBytes = 4096;

    private static readonly string[] s_volumeKeys =
    [
        Key.Name, Key.State, Key.Size, Key.Replicas, Key.Nodes, Key.Quorum, Key.Checksums, Key.BlockSize,
        .. VolumeSetting.All.Select(setting => setting.Key), Key.FailureDomain, Key.AllowDegraded, Key.Labels,
        Key.Attachment, Key.Standby,
    ];

    private static readonly string[] s_attachmentKeys =
    [
        Key.Node, Key.Ublk, Key.Nbd, Key.VhostUser, Key.Nvme, Key.NvmeSecret, Key.ReadOnly,
        Key.TlsCert, Key.TlsKey, Key.TlsCa, Key.Insecure,
    ];

    /// <summary>Reads a file, and checks all that can be checked without the cluster.</summary>
    /// <param name="text">JSON if it begins with a brace or a comment of JSON, else YAML.</param>
    /// <exception cref="CommandException">It is wrong; the message names each line that is.</exception>
    public static VolumeFile Parse(string name, string text)
    {
        var problems = new FileProblems();
        var file = new VolumeFile(name, []);
        CommandException Refusal(IReadOnlyList<FileProblem> found, string end = "") =>
            new(ExitCode.Usage, $"nothing was changed:\n{file.Describe(found)}{end}");
        try
        {
            text = text.TrimStart('\uFEFF').Replace("\r\n", "\n", StringComparison.Ordinal)
                .Replace('\r', '\n');
            List<VolumeSpec> volumes = VolumesOf(
                text.AsSpan().TrimStart() is ['{' or '/', ..] ? JsonValues.Read(text) : YamlValues.Read(text),
                problems);
            return problems.All is [] ? file with { Volumes = volumes } : throw Refusal(problems.All);
        }
        catch (FileSyntaxException wrong)
        {
            throw Refusal([wrong.Problem]);
        }
        catch (TooManyProblemsException stop)
        {
            throw Refusal(problems.All, $"\n{stop.Message}");
        }
    }

    /// <summary>Problems in the form of a compiler, one in each line.</summary>
    public string Describe(IReadOnlyList<FileProblem> problems) => string.Join('\n', problems.Distinct()
        .OrderBy(problem => problem.Line).Take(MaxShownProblems)
        .Select(problem => $"{Name}:{problem.Line}: {problem.Text}")) +
        (problems.Distinct().Skip(MaxShownProblems).Count() is > 0 and int more ? $"\nand {more} more" : "");

    private static List<VolumeSpec> VolumesOf(FileValue whole, FileProblems problems)
    {
        string[] lists = [Key.Volumes, Key.Services, .. ScheduleFields.Lists];
        FileFields? top = whole is FileValue.Mapping keys ? new(keys, lists, problems) : null;
        if (lists.Select(key => top?[key]).OfType<FileValue.Sequence>()
            .FirstOrDefault(one => one.Items.Count > ClusterRules.MaxVolumes) is { } tooLong)
        {
            throw new FileSyntaxException(
                tooLong.Line, $"the file is too large: a list has at most {ClusterRules.MaxVolumes} entries");
        }

        List<VolumeSpec> others =
            top is null ? [] : [.. ServiceFields.Read(top, problems), .. ScheduleFields.Read(top, problems)];
        FileValue? list = top?[Key.Volumes];
        if (list is null && others.Count > 0)
        {
            return others;
        }

        if (list is not FileValue.Sequence sequence)
        {
            problems.Add(new FileProblem((list ?? whole).Line,
                $"the file needs the key '{Key.Volumes}' with a list of volumes; for an example, run " +
                "'qublk volume list --export'"));
            return [];
        }

        var volumes = new OrderedDictionary<string, VolumeSpec>(StringComparer.Ordinal);
        foreach (FileValue item in sequence.Items)
        {
            if (item is not FileValue.Mapping mapping)
            {
                problems.Add(new(item.Line, $"a volume needs keys, such as '{Key.Name}' and '{Key.Size}'"));
            }
            else if (VolumeOf(new FileFields(mapping, s_volumeKeys, problems), problems) is { } volume &&
                !volumes.TryAdd(volume.Name, volume))
            {
                problems.Add(new FileProblem(item.Line,
                    $"volume {volume.Name} is described in line {volumes[volume.Name].LineOf(Key.Name)} " +
                    "already; remove one"));
            }
        }

        return [.. volumes.Values, .. others];
    }

    private static VolumeSpec? VolumeOf(FileFields fields, FileProblems problems)
    {
        FileValue? attachment = fields[Key.Attachment];
        var volume = new VolumeSpec
        {
            Name = fields.Name(Key.Name) ?? "",
            IsAbsent = fields.Word<EntryState>(Key.State) == EntryState.Absent,
            SizeBytes = fields.Size(Key.Size),
            Replicas = fields.Number(Key.Replicas, QuorumRule.MaxReplicas),
            Nodes = fields.Names(Key.Nodes),
            WriteQuorum = fields.Number(Key.Quorum, QuorumRule.MaxReplicas),
            HasChecksums = fields.Truth(Key.Checksums),
            BlockBytes = fields.Parsed<int>(
                Key.BlockSize, $"{SmallBlockBytes} or {LargeBlockBytes}",
                text => Sizes.TryParse(text, out long bytes) && bytes is SmallBlockBytes or LargeBlockBytes
                    ? (int)bytes : null),
            Settings = VolumeSetting.Given(fields),
            AllowsDegraded = fields.Truth(Key.AllowDegraded) ?? false,
            Labels = LabelsOf(fields, problems),
            RequiresDomains = fields.Word<DomainSpread>(Key.FailureDomain) == DomainSpread.Require,
            Attachment = attachment is FileValue.Mapping mapping
                ? AttachmentOf(new FileFields(mapping, s_attachmentKeys, problems)) : null,
            IsDetached = attachment is FileValue.Scalar word &&
                word.Text!.Trim().Equals(Key.Absent, StringComparison.OrdinalIgnoreCase),
            Lines = fields.Lines,
        };
        fields.Refuse(Key.Attachment, attachment is null or FileValue.Mapping || volume.IsDetached ? null
            : $"write '{Key.Absent}' to detach the volume, or keys such as '{Key.Node}: alpha' below it");
        Check(volume, fields);
        return volume.Name.Length == 0 ? null
            : volume with { Standby = StandbyFields.Read(volume, fields, problems) };
    }

    // A label without a value is to be absent.
    private static Dictionary<string, string> LabelsOf(FileFields fields, FileProblems problems)
    {
        var labels = new Dictionary<string, string>(StringComparer.Ordinal);
        fields.Refuse(Key.Labels, fields[Key.Labels] is null or FileValue.Mapping ? null
            : "write keys such as 'tier: gold' below it");
        foreach (FileEntry entry in (fields[Key.Labels] as FileValue.Mapping)?.Entries ?? [])
        {
            string? value = entry.Value is FileValue.Scalar scalar ? scalar.Text?.Trim() ?? "" : null;
            string? problem = PolicyRules.ProblemOfLabel(entry.Key) ??
                (value is null ? "write a single value" : null) ??
                (value == "" ? null : PolicyRules.ProblemOfLabel(value)) ??
                (labels.TryAdd(entry.Key, value!) ? null : "it is given twice; remove one");
            if (problem is not null)
            {
                problems.Add(new FileProblem(entry.Line, $"label {entry.Key}: {problem}"));
            }
        }

        fields.Refuse(Key.Labels, labels.Values.Count(value => value != "") <= PolicyRules.MaxLabels ? null
            : $"a volume has at most {PolicyRules.MaxLabels} labels");
        return labels;
    }

    private static void Check(VolumeSpec volume, FileFields fields)
    {
        fields.Refuse(Key.AllowDegraded, volume is { AllowsDegraded: true, Nodes: not null }
            ? $"the cluster then chooses the nodes; remove it, or '{Key.Nodes}'" : null);
        fields.Refuse(
            Key.Name, volume.Name == DrillVolume.Name ? "drills use this name; choose another" : null);
        if (volume.SizeBytes is { } size)
        {
            fields.Refuse(Key.Size, ClusterRules.ProblemOfSize(size, volume.BlockBytes ?? SmallBlockBytes));
        }

        if (volume.Nodes?.Count is { } named)
        {
            fields.Refuse(
                Key.Nodes, named == (volume.Replicas ?? named) ? ClusterRules.ProblemOfQuorum(named, 1)
                : $"{named} are named for {volume.Replicas} replicas; remove '{Key.Replicas}'");
        }

        if ((volume.Replicas ?? volume.Nodes?.Count) is { } count && volume.WriteQuorum is { } quorum)
        {
            fields.Refuse(Key.Quorum, ClusterRules.ProblemOfQuorum(count, quorum));
        }
    }

    private static string? AddressOf(string? text) =>
        Spelling.TruthOf(text) switch { true => "", false => null, null => text };

    private static string? SecretOf(FileFields fields)
    {
        try
        {
            return NvmeOptions.ReadSecret(fields.Text(Key.NvmeSecret));
        }
        catch (CommandException wrong)
        {
            fields.Refuse(Key.NvmeSecret, wrong.Message);
            return null;
        }
    }

    private static void CheckProtection(FileFields fields, AttachRequest request)
    {
        if (request.LeavesNbdOpen())
        {
            fields.Refuse(Key.Nbd,
                $"{NbdAddress.RiskOf(request.Nbd!)}; add {Key.TlsCert}, {Key.TlsKey} and {Key.TlsCa}, or " +
                $"accept that with '{Key.Insecure}: true'");
        }

        if (request.IsInsecure == true && (request.Nbd is null || request.TlsCert is not null))
        {
            fields.Refuse(Key.Insecure, $"it is for {Key.Nbd} without TLS; remove it");
        }
    }

    private static AttachRequest AttachmentOf(FileFields fields)
    {
        string? nbd = fields.Text(Key.Nbd), socket = fields.Text(Key.VhostUser);
        bool? ublk = fields.Truth(Key.Ublk);
        var request = new AttachRequest
        {
            Node = fields.Name(Key.Node),
            Ublk = ublk ?? false,
            Nbd = AddressOf(nbd),
            VhostUser = AddressOf(socket),
            Nvme = fields.Text(Key.Nvme),
            NvmeSecret = SecretOf(fields),
            IsReadOnly = fields.Truth(Key.ReadOnly) == true ? true : null,
            TlsCert = fields.Text(Key.TlsCert),
            TlsKey = fields.Text(Key.TlsKey),
            TlsCa = fields.Text(Key.TlsCa),
            IsInsecure = fields.Truth(Key.Insecure) == true ? true : null,
        };
        string?[] files = [request.TlsCert, request.TlsKey, request.TlsCa];
        if (files.Any(file => file is not null) && (request.Nbd is null || !files.All(ClusterRules.IsPath)))
        {
            fields.Refuse(Key.TlsCert,
                $"it goes together with {Key.TlsKey}, {Key.TlsCa} and {Key.Nbd}; write three absolute paths");
        }

        if (request.Nbd is { Length: > 0 } text)
        {
            bool isAddress = NbdAddress.TryParse(text, out NbdAddress? address, out string? problem);
            if (!isAddress)
            {
                fields.Refuse(Key.Nbd, problem);
            }
            else if (address!.SocketPath is not null && !Path.IsPathRooted(text))
            {
                fields.Refuse(Key.Nbd,
                    $"'{text}' is not valid; write true, HOST:PORT or the absolute path of a socket");
            }
        }

        CheckProtection(fields, request);
        fields.Refuse(Key.VhostUser, RequestRules.ProblemOfVhostUser(request));
        fields.Refuse(Key.Nvme, RequestRules.ProblemOfNvme(request));
        if (!request.HasFrontends() && fields[Key.ReadOnly] is not null)
        {
            fields.Refuse(Key.ReadOnly, $"it belongs to a frontend; set {Key.Ublk} or {Key.Nbd} to true");
        }

        if (!request.HasFrontends() && (ublk, nbd, socket) is not (null, null, null))
        {
            string key = (ublk, nbd) switch
            {
                (not null, _) => Key.Ublk,
                (_, not null) => Key.Nbd,
                _ => Key.VhostUser,
            };
            fields.Refuse(key,
                $"no frontend is left; set {Key.Ublk} or {Key.Nbd} to true, or write " +
                $"'{Key.Attachment}: {Key.Absent}'");
        }

        return request;
    }
}
