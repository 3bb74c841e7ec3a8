using System.CommandLine;
using System.CommandLine.Parsing;
using System.Globalization;
using System.Text.Json;
using Ublk.Cli.Help;
using Ublk.Cli.Local;
using Ublk.Common;
using Ublk.Frontend.Targets;
using Ublk.Local;
using Ublk.Node.Hosting;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire.Ids;

namespace Ublk.Cli.Replica;

/// <summary>Commands for the replica files on this host, in use or not.</summary>
internal static class ReplicaCommands
{
    private const int DefaultBlockBytes = 512;

    private static readonly Argument<string> s_image = new("IMAGE")
    {
        Description = "Path of the replica's image; its metadata file is next to it",
    };

    /// <summary>The command group.</summary>
    public static Command Build()
    {
        var replica = new Command("replica", "Create, inspect and check replica files on this host");
        replica.Subcommands.Add(Inspect());
        replica.Subcommands.Add(Check());
        replica.Subcommands.Add(Format());
        replica.Subcommands.Add(Accept());
        return replica;
    }

    private static Verb Inspect()
    {
        var data = new Option<string?>("--data")
        {
            Description = "A node's data directory, whose copy of the cluster's metadata has the volume's " +
                $"name (default: the one that holds the image, else {NodeSettings.UsualData})",
            HelpName = "DIRECTORY",
        };
        var command = new Verb("inspect", "Show a replica's durable state",
            examples: ["replica inspect db.img"])
        {
            s_image, data,
        };
        command.Run((parse, output) =>
        {
            string image = parse.GetValue(s_image)!;
            var report = ReplicaReport.Of(image, Read(image));

            // A replica's files have only the ID, because a volume can be renamed while a node is away.
            string? name = LoneImage.VolumeOf(report.Image, report.Volume, parse.GetValue(data))?.Name;
            report = report with { VolumeName = name };
            if (output.IsJson)
            {
                output.Text(JsonSerializer.Serialize(report, ReportJson.Default.ReplicaReport));
            }
            else
            {
                Print(report);
            }

            return Task.FromResult((int)ExitCode.Success);
        });
        return command;
    }

    private static Verb Check()
    {
        var checksums = new Option<bool>("--checksums")
        {
            Description = "Also read the whole image and verify its checksums; the replica must not be in " +
                "use. Exit code 7 if blocks are corrupt",
        };
        var command = new Verb("check", "Check whether a replica is usable",
            "The command reads every record of the replica's metadata. If something is wrong, it says " +
            "where and how to fix it, and the exit code is 7.",
            examples: ["replica check db.img --checksums"])
        {
            s_image, checksums,
        };
        command.Run((parse, output) =>
        {
            string image = parse.GetValue(s_image)!;
            try
            {
                OpenedReplica found = Read(image);
                ReplicaVerdict verdict = new(image, "ok", null, null, ReplicaReport.FindingsOf(found));
                verdict = parse.GetValue(checksums) ? ReplicaChecksums.Compared(verdict, output) : verdict;
                Answer(output, verdict);
                return Task.FromResult((int)(
                    verdict.Checksums is { Damaged: > 0 } ? ExitCode.BadImage : ExitCode.Success));
            }
            catch (ReplicaStoreException wrong) when (output.IsJson)
            {
                long? offset = wrong.OffsetBytes >= 0 ? wrong.OffsetBytes : null;
                Answer(output, new ReplicaVerdict(
                    image, wrong.Error.ToString(), wrong.Message, offset, []));
                return Task.FromResult((int)ExitCodes.Of(wrong)!);
            }
        });
        return command;
    }

    private static Verb Accept()
    {
        var command = new Verb("accept", "Use an image that was refused as replaced or too short",
            "Use this only for an exact copy that was made while the replica was closed, such as an image " +
            "that you moved to another disk. Any other file gives wrong data, so rebuild the replica from " +
            "the others if you can. If all of a replica's files were copied, this spares it the comparison " +
            "with the others.",
            examples: ["replica accept db.img"])
        {
            s_image,
        };
        command.Run((parse, output) =>
        {
            string image = parse.GetValue(s_image)!;
            ReplicaStore.AcceptImage(image);
            Answer(output, new ReplicaVerdict(image, "ok", null, null, []));
            return Task.FromResult((int)ExitCode.Success);
        });
        return command;
    }

    private static Verb Format()
    {
        Option<bool> import = Flag("--import",
            "Use the image's data as the volume's data; the other replicas are synced from it");
        Option<bool> replacement = Flag("--replacement",
            "Ignore the image's data; the replica is rebuilt from the other replicas");
        Option<bool> checksums = Flag("--checksums",
            "Verify every read, so that none is zero-copy; use it on all replicas of a volume or on none. " +
            "If omitted, --overwrite keeps the existing replica's setting");
        Option<bool> overwrite = Flag("--overwrite", "Overwrite the metadata of an existing replica");
        Option<long> size = AttachOptions.SizeOption("--size",
            "Size of the volume (default: the size of the image)");
        Option<long> maxSize = AttachOptions.SizeOption("--max-size",
            "Size to which the volume can grow without a new metadata file (default: four times its size)");
        Option<string> format = AttachOptions.FormatOption();
        Option<UInt128> cluster = Id("--cluster"), volume = Id("--volume");
        var replica = new Option<uint>("--replica")
        {
            Description = "Number of the replica in its volume, from 1",
            CustomParser = ParseReplica,
        };
        var command = new Verb("format", "Create a replica",
            "Without --import or --replacement, the replica reads as zeros. With --overwrite, it keeps the " +
            "ids that you do not give.",
            examples:
            [
                "replica format db.img --size 10G --replica 1 --cluster " +
                    "5d0c8e1f7a3b49c2b6e4f0a19d27c385 --volume 9b41e6d20c7f4a58a3d1c5e8f6027b94",
            ])
        {
            s_image, import, replacement, overwrite, checksums, size, maxSize, cluster, volume, replica,
            format, Idempotency.IfNotExists,
        };
        command.Run((parse, output) =>
        {
            string image = parse.GetValue(s_image)!;
            RequireLastingMetadata(image);
            if (parse.GetValue(import))
            {
                CheckImport(parse, image, parse.GetValue(replacement));
            }

            // A concurrent run may be creating the image, and needs its lock. FormatOnceAsync looks later.
            bool mayBeInMaking = parse.GetValue(Idempotency.IfNotExists) && !parse.GetValue(import);
            if (!mayBeInMaking && !parse.GetValue(replacement) && parse.GetValue(format) is null)
            {
                RawImages.RequireUnlessReplica(image);
            }

            Superblock? old = parse.GetValue(overwrite) ? ReplicaStore.TryReadSuperblock(image) : null;
            ReplicaIdentity asked = new(
                new ClusterId(parse.GetValue(cluster)), new VolumeId(parse.GetValue(volume)),
                new ReplicaId(parse.GetValue(replica)), new Incarnation(HexIds.Next()));
            return FormatAsync(parse, output, parse.GetValue(size) > 0, new ReplicaFormatOptions
            {
                Identity = Completed(asked, old?.Identity),
                Content = ContentOf(parse.GetValue(import), parse.GetValue(replacement)),
                SizeBytes = parse.GetValue(size) is > 0 and long bytes ? bytes
                    : SizeOf(image, old, parse.GetValue(replacement)),
                MaxSizeBytes = parse.GetValue(maxSize),
                LogicalBlockBytes = old?.LogicalBlockBytes ?? DefaultBlockBytes,
                Options = GivenOptions(parse, checksums) ?? old?.Options ?? StoreOptions.None,
                Overwrite = parse.GetValue(overwrite),
            });
        });
        return command;
    }

    // Nothing on a device tells that it is the replica's, so its name must outlast a reboot too.
    private static void RequireLastingMetadata(string image)
    {
        const string Remedy = "in a directory on a disk, make a symbolic link to the device's name in " +
            "/dev/disk/by-id or /dev/mapper, and name that link";
        string metadata = ReplicaFormat.MetadataPath(image);
        if (PathStatus.BlockDeviceAt(image) is null || File.Exists(metadata))
        {
            return;
        }

        if (MountInfo.Of(MountInfo.NearestTo(metadata)) is { IsInMemory: true })
        {
            throw new CommandException(ExitCode.Usage,
                $"the replica's metadata {metadata} would be in memory, and be lost at a reboot", Remedy);
        }

        if (new FileInfo(image).LinkTarget is { } target &&
            Path.GetDirectoryName(Path.GetFullPath(target, Path.GetDirectoryName(Path.GetFullPath(image))!))
                == "/dev")
        {
            throw new CommandException(ExitCode.Usage,
                $"{image} leads to {target}, which may be another disk after a reboot", Remedy);
        }
    }

    private static void CheckImport(ParseResult parse, string image, bool isReplacement)
    {
        if (isReplacement)
        {
            throw new CommandException(ExitCode.Usage, "--import and --replacement exclude each other");
        }

        if (!parse.GetValue(Idempotency.IfNotExists))
        {
            LocalCommands.RequireNoWaitingDevice(new() { Image = Path.GetFullPath(image) });
        }
    }

    private static async Task<int> FormatAsync(
        ParseResult parse, Output output, bool hasSize, ReplicaFormatOptions options)
    {
        string image = parse.GetValue(s_image)!;
        (Superblock made, bool isNew) = parse.GetValue(Idempotency.IfNotExists)
            ? await ReplicaIdempotency.FormatOnceAsync(image, options, hasSize)
            : (ReplicaFormat.Create(image, options), true);
        return output.Answer(
            isNew, new ReplicaVerdict(image, "ok", null, null, []), ReportJson.Default.ReplicaVerdict,
            (_, _) => output.Say(
                $"{image} is replica {made.Identity.Replica} of volume {made.Identity.Volume}, " +
                $"{Sizes.Format(made.SizeBytes)}, incarnation {made.Identity.Incarnation}"));
    }

    // The store advises replacing the replica, which loses the volume if it is done to all of them.
    private static OpenedReplica Read(string image)
    {
        try
        {
            return ReplicaStore.Inspect(image, SystemBoot.Of(image));
        }
        catch (ReplicaStoreException wrong) when (OlderReplica.Of(image, wrong) is not null)
        {
            throw new ReplicaStoreException(wrong.Error,
                $"{image} is older than the state that this host last saw. If a whole mirror was put back " +
                $"from a backup or a snapshot, start it with {LocalMirror.AcceptRollback}. Otherwise " +
                $"{wrong.Message}",
                wrong.OffsetBytes);
        }
    }

    private static Option<bool> Flag(string name, string description) =>
        new(name) { Description = description };

    private static Option<UInt128> Id(string name) => new(name)
    {
        Description = $"Id of the {name[2..]}: 32 hexadecimal digits",
        CustomParser = ParseId,
    };

    // With or without the hyphens of a UUID; all zeros is invalid.
    private static UInt128 ParseId(ArgumentResult result)
    {
        const int Digits = 32;
        string text = result.Tokens[0].Value;
        string digits = text.Replace("-", "", StringComparison.Ordinal);
        bool isId = UInt128.TryParse(
            digits, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out UInt128 id);
        if (!isId || digits.Length != Digits || id == 0)
        {
            result.AddError($"'{text}' is not a valid id; write {Digits} hexadecimal digits, not all 0");
        }

        return id;
    }

    private static uint ParseReplica(ArgumentResult result)
    {
        string text = result.Tokens[0].Value;
        bool isNumber = uint.TryParse(
            text, NumberStyles.None, CultureInfo.InvariantCulture, out uint number);
        if (!isNumber || number == 0)
        {
            result.AddError($"'{text}' is not a replica number; write a number from 1 to {uint.MaxValue}");
        }

        return number;
    }

    // Ids that were not given (0) are kept from the existing replica.
    private static ReplicaIdentity Completed(ReplicaIdentity asked, ReplicaIdentity? old) => asked with
    {
        Cluster = asked.Cluster != default ? asked.Cluster : old?.Cluster ?? throw NoId("--cluster"),
        Volume = asked.Volume != default ? asked.Volume : old?.Volume ?? throw NoId("--volume"),
        Replica = asked.Replica != default ? asked.Replica : old?.Replica ?? throw NoId("--replica"),
    };

    private static CommandException NoId(string option) =>
        new(ExitCode.Usage, "there is no existing replica to take the ids from", $"give {option}");

    private static long SizeOf(string image, Superblock? old, bool isReplacement)
    {
        if (File.Exists(image))
        {
            using BlockImage found = BlockImage.Open(image, readOnly: true, DirectMode.Off);
            if (isReplacement && found.SizeBytes < old?.SizeBytes)
            {
                return old.SizeBytes; // The image was cut short.
            }

            WholeBlocks.Require(found, old?.LogicalBlockBytes ?? DefaultBlockBytes);
            return found.SizeBytes;
        }

        return old?.SizeBytes ??
            throw new CommandException(ExitCode.Usage, $"{image} does not exist", "give --size");
    }

    private static void Answer(Output output, ReplicaVerdict verdict)
    {
        if (output.IsJson)
        {
            output.Text(JsonSerializer.Serialize(verdict, ReportJson.Default.ReplicaVerdict));
            return;
        }

        foreach (FindingReport finding in verdict.Findings)
        {
            output.Say($"note: {finding.Text} (offset {finding.OffsetBytes})");
        }

        foreach (string line in ReplicaChecksums.Lines(verdict.Checksums))
        {
            output.Say(line);
        }

        output.Say($"{verdict.Image}: {verdict.Verdict}");
    }

    private static void Print(ReplicaReport report)
    {
        static void Row(string name, string value) => Console.Out.WriteLine($"{name,-18} {value}");
        static string Text(HistoryReport point) => $"epoch {point.Epoch}, sequence {point.Sequence}";
        Row("image", report.Image);
        Row("cluster", report.Cluster);
        Row("volume", report.Volume);
        if (report.VolumeName is { } volumeName)
        {
            Row("volume name", volumeName);
        }

        Row("replica", report.Replica.ToString());
        Row("incarnation", report.Incarnation);
        Row("size", $"{Sizes.Format(report.SizeBytes)} ({report.SizeBytes} bytes)");
        Row("block", $"{report.BlockBytes} bytes{(report.HasChecksums ? ", checksums" : "")}");
        Row("condition", report.Condition +
            (report.VoidedIn == 0 ? "" : $" in epoch {report.VoidedIn}") +
            (report.WillBeVoided ? "; voided at its next start" : ""));
        Row("live page", report.LivePage);
        Row("promise", report.PromisedEpoch == 0 ? "none"
            : $"epoch {report.PromisedEpoch} to node {report.PromisedNode}");
        Row("configuration", report.Configuration == 0 ? "none"
            : $"{report.Configuration}: {report.Members} replicas, W = {report.WriteQuorum}");
        Row("epoch start", Text(report.EpochStart));
        Row("histories", report.History.Count.ToString());
        Row("applied", $"{Text(report.Applied)}, {report.OutOfOrder} out of order");
        Row("durable", Text(report.Durable));
        Row("intents", Sizes.Format(report.IntentBytes));
        Row("missing", $"{report.MissingRegions} regions of 1 MiB");
        Row("longest lease", $"{report.LongestLeaseMs} ms");
        Row("ring", $"{report.RingRecords} records, last {report.LastRecord}, " +
            $"checkpoint from {report.CheckpointRecord}");
        foreach (FindingReport finding in report.Findings)
        {
            Row("note", $"{finding.Text} (offset {finding.OffsetBytes})");
        }
    }

    private static ImageContent ContentOf(bool isImport, bool isReplacement)
    {
        if (isImport)
        {
            return ImageContent.Imported;
        }

        return isReplacement ? ImageContent.Replacement : ImageContent.New;
    }

    private static StoreOptions? GivenOptions(ParseResult parse, Option<bool> checksums)
    {
        if (parse.GetResult(checksums) is not { Implicit: false })
        {
            return null;
        }

        return parse.GetValue(checksums) ? StoreOptions.Checksums : StoreOptions.None;
    }
}
