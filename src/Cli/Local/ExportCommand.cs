using System.CommandLine;
using System.CommandLine.Parsing;
using Ublk.Cli.Help;
using Ublk.Frontend.Nbd;
using Ublk.Local;
using Ublk.Uring;

namespace Ublk.Cli.Local;

/// <summary>The verb 'local export'.</summary>
internal static class ExportCommand
{
    private const long DefaultMemory = 64L << 20;

    private static readonly HelpGroup[] s_exportGroups =
    [
        new("TLS", ["--tls-cert", "--tls-key", "--tls-ca", "--insecure"]),
        new("Mirror", ["--mirror", "--quorum", "--scrub-every", "--accept-rollback"]),
        new("Performance", ["--direct", "--memory", "--cpu"]),
    ];

    private static readonly Argument<string[]> s_images = new("IMAGE")
    {
        Description = "Raw images: regular files or block devices; with --mirror, the replicas' images",
        Arity = ArgumentArity.OneOrMore,
    };

    private static readonly NbdOptions s_nbd = NbdOptions.Alone();

    private static readonly Option<string[]> s_names = new("--name", "--nbd-name")
    {
        Description = "Export name; give one per image, in the same order. A client that asks for an empty " +
            "name gets the first export",
    };

    private static readonly Option<bool> s_mirror = new("--mirror")
    {
        Description = "The images are replicas of one volume, created by 'qublk replica format'",
    };

    private static readonly Option<int> s_quorum = MirrorOptions.QuorumOption();

    private static readonly Option<double> s_scrub = MirrorOptions.ScrubOption();

    private static readonly Option<bool> s_rollback = MirrorOptions.RollbackOption();

    private static readonly Option<string> s_format = AttachOptions.FormatOption();

    private static readonly Option<bool> s_readOnly = new("--read-only") { Description = "Reject writes" };

    private static readonly Option<int> s_blockSize = new("--block-size")
    {
        Description = "Minimum block size in bytes: 512, 1024, 2048 or 4096 (default: the image's own)",
    };

    private static readonly Option<DirectMode> s_direct = new("--direct")
    {
        Description = "Bypass the page cache (O_DIRECT)",
        DefaultValueFactory = _ => DirectMode.Auto,
    };

    private static readonly Option<long> s_memory = AttachOptions.SizeOption("--memory",
        "Memory for I/O data, locked if permitted: 2M (8M for a mirror) to 1G (default: 64M)");

    private static readonly Option<int?> s_processor = new("--cpu")
    {
        Description = "Processor for the serving thread",
    };

    /// <summary>The command.</summary>
    public static Command Build()
    {
        var command = new Verb("export", "Serve raw images or a mirror to NBD clients",
            "The command serves clients such as QEMU, libnbd and the kernel's nbd until you press Ctrl-C. " +
            "It needs no privileges except access to the images. Without TLS, anyone who can connect can " +
            "access the images: a unix socket is protected by its directory, but a TCP port is not " +
            "protected.",
            examples: ["local export disk.img --nbd /run/disk.sock --read-only"],
            groups: s_exportGroups);
        command.Arguments.Add(s_images);
        s_nbd.AddTo(command);
        Option[] options =
        [
            s_names, s_mirror, s_quorum, s_scrub, s_readOnly, s_blockSize, s_direct, s_memory, s_processor,
            s_format, s_rollback,
        ];
        foreach (Option option in options)
        {
            command.Options.Add(option);
        }

        AttachOptions.Range(
            s_blockSize, value => value is 0 or 512 or 1024 or 2048 or 4096, "512, 1024, 2048 or 4096");
        AttachOptions.Range(s_memory, value => value is 0 or (>= 2 << 20 and <= 1 << 30), "2M to 1G");
        AttachOptions.Range(s_processor, value => value is null or (>= 0 and < 1024), "0 to 1023");
        command.Validators.Add(CheckNames);
        command.Validators.Add(CheckMirror);
        command.Run(async (parse, output) =>
        {
            LocalExportOptions options = Read(parse);
            LocalOptions[] served = [.. options.Exports.Select(export => export.Served)];
            Array.ForEach(served, LocalCommands.RequireNoWaitingDevice);
            await LocalCommands.RequireWholeAsync(served, mayTakeOver: false);
            return await new LocalExport(output, new RunDirectory(), TimeProvider.System).RunAsync(options);
        });
        return command;
    }

    private static LocalExportOptions Read(ParseResult parse)
    {
        string[] images = [.. parse.GetValue(s_images)!.Select(Path.GetFullPath)];
        string[] names = parse.GetValue(s_names) is { Length: > 0 } given ? given : [""];
        long memory = parse.GetValue(s_memory) is > 0 and long wanted ? wanted : DefaultMemory;
        var common = new LocalOptions
        {
            ReadOnly = parse.GetValue(s_readOnly),
            IsRaw = parse.GetValue(s_format) is not null,
            AcceptsRollback = parse.GetValue(s_rollback),
            BlockBytes = parse.GetValue(s_blockSize),
            Direct = parse.GetValue(s_direct),
            PoolBytes = memory,
        };
        return new LocalExportOptions
        {
            Exports = parse.GetValue(s_mirror)
                ?
                [
                    (names[0], common with
                    {
                        Target = LocalTargetKind.Mirror,
                        Images = images,
                        WriteQuorum = parse.GetValue(s_quorum),
                        ScrubHours = parse.GetValue(s_scrub),
                    }),
                ]
                : [.. names.Zip(images, (name, image) => (name, common with { Image = image }))],
            Offer = s_nbd.Read(parse)!,
            PoolBytes = memory,
            Processor = parse.GetValue(s_processor),
        };
    }

    private static void CheckNames(CommandResult result)
    {
        string[] images = result.GetValue(s_images) ?? [];
        string[] names = result.GetValue(s_names) ?? [];
        int exports = result.GetValue(s_mirror) ? 1 : images.Length;
        if (names.Length != exports && (names.Length > 0 || exports > 1))
        {
            result.AddError($"{s_names.Name}: {exports} exports need as many names, not {names.Length}");
        }
        else if (names.Distinct(StringComparer.Ordinal).Count() < names.Length)
        {
            result.AddError($"{s_names.Name}: two exports have the same name");
        }
        else if (exports > NbdServer.MaxExports)
        {
            result.AddError($"at most {NbdServer.MaxExports} images");
        }

        if (!names.All(NbdOptions.IsName))
        {
            result.AddError($"{s_names.Name}: at most {NbdExport.MaxTextBytes} bytes");
        }
    }

    private static void CheckMirror(CommandResult result)
    {
        if (!result.GetValue(s_mirror))
        {
            if (result.GetResult(s_quorum) is { Implicit: false } ||
                result.GetResult(s_scrub) is { Implicit: false })
            {
                result.AddError($"{s_quorum.Name} and {s_scrub.Name} require {s_mirror.Name}");
            }

            if (result.GetResult(s_rollback) is { Implicit: false })
            {
                result.AddError($"{s_rollback.Name} requires {s_mirror.Name}");
            }

            return;
        }

        MirrorOptions.CheckImages(result, s_images, s_quorum);
        if (result.GetValue(s_readOnly) || result.GetResult(s_blockSize) is { Implicit: false })
        {
            result.AddError(
                $"{s_readOnly.Name} and {s_blockSize.Name} can only be used with images, not with a mirror");
        }

        if (AttachOptions.TryGet(() => result.GetValue(s_memory), out long memory) &&
            memory is > 0 and < MirrorOptions.MinMemory)
        {
            result.AddError($"{s_memory.Name}: a mirror needs 8M or more");
        }
    }
}
