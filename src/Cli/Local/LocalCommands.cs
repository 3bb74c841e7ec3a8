using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.Frontend.Ublk;
using Ublk.Local;
using Ublk.Node.Hosting;

namespace Ublk.Cli.Local;

/// <summary>The verbs for single, unreplicated images of this host.</summary>
internal static class LocalCommands
{
    private static readonly HelpGroup[] s_attachGroups =
    [
        new("NBD", ["--nbd", "--nbd-name", "--tls-cert", "--tls-key", "--tls-ca", "--insecure"]),
        new("Performance",
        [
            "--direct", "--depth", "--queues", "--loops", "--fetch-loops", "--write-copy", "--auto-buffers",
            "--data-path", "--memory", "--cpu",
        ]),
    ];

    private static readonly HelpGroup[] s_mirrorGroups =
    [
        new("NBD", ["--nbd", "--nbd-name", "--tls-cert", "--tls-key", "--tls-ca", "--insecure"]),
        new("Performance",
        [
            "--direct", "--depth", "--fetch-loops", "--auto-buffers", "--data-path", "--memory", "--cpu",
        ]),
    ];

    private static readonly Argument<string> s_device = new("DEVICE")
    {
        Description = "Device number, /dev/ublkbN, or the path of an attached image (any image of a mirror)",
    };

    private static readonly Option<bool> s_background = new("--background")
    {
        Description = "Serve in a background process and return once the device is ready",
    };

    private static readonly TimeProvider s_time = TimeProvider.System;

    /// <summary>The command group.</summary>
    public static Command Build()
    {
        var local = new Verb("local", "Serve images or mirrors without a cluster",
            "This host serves them as block devices or over NBD.");
        local.Subcommands.Add(Attach());
        local.Subcommands.Add(Mirror());
        local.Subcommands.Add(ExportCommand.Build());
        local.Subcommands.Add(List());
        local.Subcommands.Add(Show());
        local.Subcommands.Add(Resize());
        local.Subcommands.Add(Recover());
        local.Subcommands.Add(Detach());
        return local;
    }

    /// <summary>Refuses a replica or a snapshot that would be served alone, but is not whole.</summary>
    public static async Task RequireWholeAsync(IEnumerable<LocalOptions> wanted, bool mayTakeOver)
    {
        foreach (LocalOptions one in wanted.Where(
            one => one is { Target: LocalTargetKind.Image, ReadOnly: true }))
        {
            // A device that waits for its server has been checked.
            using KernelUblkDriver? driver = mayTakeOver ? KernelUblkDriver.Open(s_time) : null;
            if (driver is null ||
                new LocalOperations(driver, new RunDirectory(), s_time).OrphanOf(one, mayTakeOver) is null)
            {
                await LoneImage.RequireWholeAsync(one.Image);
            }
        }
    }

    /// <summary>Refuses the images of a device that waits for a server.</summary>
    public static void RequireNoWaitingDevice(LocalOptions wanted)
    {
        try
        {
            using KernelUblkDriver driver = KernelUblkDriver.Open(s_time);
            _ = new LocalOperations(driver, new RunDirectory(), s_time).OrphanOf(wanted, mayTakeOver: false);
        }
        catch (UblkException)
        {
            // This host has no ublk driver, or this user may not use it.
        }
    }

    private static Verb Attach()
    {
        var options = new AttachOptions();
        var takeOver = new Option<bool>("--take-over")
        {
            Description = "If a device of this image is waiting for a server, take it over (for services)",
        };
        var command = new Verb("attach", "Serve raw images as block devices",
            "Each image appears as /dev/ublkbN until you press Ctrl-C or detach it.",
            examples:
            [
                "local attach disk.img --background",
                "local attach --target memory --size 1G",
            ],
            groups: s_attachGroups);
        options.AddTo(command);
        command.Options.Add(takeOver);
        AddBackground(command);
        command.Run(async (parse, output) =>
        {
            IReadOnlyList<LocalOptions> wanted = options.Read(parse);
            var run = new RunDirectory();
            if (parse.GetValue(s_background))
            {
                return await StartAsync(parse, output, wanted, parse.GetValue(takeOver));
            }

            using KernelUblkDriver driver = KernelUblkDriver.Open(s_time);
            var operations = new LocalOperations(driver, run, s_time);
            bool mayTakeOver = parse.GetValue(takeOver);
            List<LocalDeviceRequest> orders = [.. wanted.Select(local => new LocalDeviceRequest(
                local, operations.OrphanOf(local, mayTakeOver)))];
            if (Environment.GetEnvironmentVariable(LocalForeground.ReportVariable) is null)
            {
                await RequireWholeAsync(wanted, mayTakeOver);
            }

            return await new LocalForeground(output, driver, run, s_time).RunAsync(orders);
        });
        return command;
    }

    private static Verb Mirror()
    {
        var options = new MirrorOptions();
        var takeOver = new Option<bool>("--take-over")
        {
            Description = "If a device of this mirror is waiting for a server, take it over (for services)",
        };
        var wait = new Option<bool>("--wait")
        {
            Description = "If too few of the images exist, wait for them (for services)",
        };
        var command = new Verb("mirror", "Serve replicas on this host as one block device",
            "The volume appears as /dev/ublkbN until you press Ctrl-C or detach it. Create each replica " +
            "with 'qublk replica format', using the same cluster and volume ids and a different replica " +
            "number. The volume keeps running while a quorum of replicas is available, and a replica that " +
            "comes back is brought up to date.",
            examples: ["local mirror /mnt/a/db.img /mnt/b/db.img /mnt/c/db.img --background"],
            groups: s_mirrorGroups);
        options.AddTo(command);
        command.Options.Add(takeOver);
        command.Options.Add(wait);
        AddBackground(command);
        command.Run(async (parse, output) =>
        {
            LocalOptions wanted = options.Read(parse);
            var run = new RunDirectory();
            if (parse.GetValue(s_background))
            {
                return await StartAsync(parse, output, [wanted], parse.GetValue(takeOver));
            }

            using KernelUblkDriver driver = KernelUblkDriver.Open(s_time);
            int? orphan = new LocalOperations(driver, run, s_time)
                .OrphanOf(wanted, parse.GetValue(takeOver));
            return await new LocalForeground(output, driver, run, s_time)
                .RunAsync([new LocalDeviceRequest(wanted, orphan, parse.GetValue(wait))]);
        });
        return command;
    }

    private static void AddBackground(Command command)
    {
        command.Options.Add(s_background);
        command.Options.Add(Idempotency.IfNotExists);
        command.Validators.Add(result =>
        {
            if (result.GetValue(Idempotency.IfNotExists) && !result.GetValue(s_background))
            {
                result.AddError($"{Idempotency.IfNotExists.Name} requires {s_background.Name}");
            }
        });
    }

    private static async Task<int> StartAsync(
        ParseResult parse, Output output, IReadOnlyList<LocalOptions> wanted, bool mayTakeOver)
    {
        var run = new RunDirectory();
        async Task<int> InBackgroundAsync()
        {
            // Here, because the child has little time to start.
            await RequireWholeAsync(wanted, mayTakeOver);
            return await LocalBackground.StartAsync(output, run, WithoutBackground(), s_time);
        }

        if (!parse.GetValue(Idempotency.IfNotExists))
        {
            return await InBackgroundAsync();
        }

        using KernelUblkDriver driver = KernelUblkDriver.Open(s_time);
        return await new LocalIdempotency(driver, run, s_time)
            .StartOnceAsync(output, wanted, mayTakeOver, InBackgroundAsync);
    }

    private static Verb Recover()
    {
        var devices = new Argument<string[]>("DEVICE")
        {
            Description = "Device number, /dev/ublkbN, or image (default: all devices waiting for a server)",
            Arity = ArgumentArity.ZeroOrMore,
        };
        var image = new Option<string[]>("--image")
        {
            Description = "The device's image, if its state file is lost; for a mirror, repeat " +
                "for each image",
        };
        var command = new Verb("recover", "Take over devices that have lost their serving process",
            "A device waits for a new process if the old one died, or was stopped while the device was in " +
            "use.",
            examples: ["local recover --background"])
        {
            devices, image, s_background, Idempotency.IfExists,
        };
        command.Run(async (parse, output) =>
        {
            var run = new RunDirectory();
            using KernelUblkDriver driver = KernelUblkDriver.Open(s_time);
            var operations = new LocalOperations(driver, run, s_time);
            string[] names = parse.GetValue(devices) ?? [];
            bool mayBeNone = parse.GetValue(Idempotency.IfExists);
            List<int> ids = names.Length == 0 ? operations.Orphans()
                : [.. names.Select(name => mayBeNone ? operations.Find(name) : operations.Resolve(name))
                    .OfType<int>()];
            ids = mayBeNone ? [.. ids.Intersect(operations.Orphans())] : ids;
            if (ids.Count == 0)
            {
                const string None = "no device waits for a server";
                return mayBeNone
                    ? output.Answer([], LocalReportJson.Default.ListDeviceReport, (_, _) => output.Say(None))
                    : throw new CommandException(ExitCode.NotFound, None);
            }

            string[] paths = parse.GetValue(image) ?? [];
            if (paths.Length > 0 && ids.Count > 1)
            {
                throw new CommandException(ExitCode.Usage, "--image can only be used with one device");
            }

            List<LocalDeviceRequest> orders =
                [.. ids.Select(id => new LocalDeviceRequest(operations.OptionsForRecovery(id, paths), id))];
            if (parse.GetValue(s_background))
            {
                return await LocalBackground.StartAsync(output, run, WithoutBackground(), s_time);
            }

            return await new LocalForeground(output, driver, run, s_time).RunAsync(orders);
        });
        return command;
    }

    private static Command List()
    {
        var command = new Command("list", "List all ublk devices of this host");
        command.Run((_, output) => Offline(operations =>
        {
            output.Devices(operations.List());
            return ExitCode.Success;
        }));
        return command;
    }

    private static Verb Show()
    {
        var command = new Verb("show", "Show one device and its counters",
            examples: ["local show /dev/ublkb0"])
        {
            s_device,
        };
        command.Run((parse, output) => Offline(operations =>
        {
            output.Device(operations.Show(operations.Resolve(parse.GetValue(s_device)!)));
            return ExitCode.Success;
        }));
        return command;
    }

    private static Verb Resize()
    {
        var size = new Argument<NewSize>("SIZE")
        {
            Description = "New size: bytes, or with K, M, G, T; +SIZE adds to the current size",
            CustomParser = ArgumentParsers.SizeOrIncrease,
        };
        var shrink = new Option<bool>("--shrink")
        {
            Description = "Allow a smaller size; data beyond the new end is lost",
        };
        var command = new Verb("resize", "Resize an attached image, or make a mirror larger",
            "The device can stay in use.",
            examples: ["local resize /dev/ublkb0 20G"])
        {
            s_device, size, shrink,
        };
        command.Run(async (parse, output) =>
        {
            using KernelUblkDriver driver = KernelUblkDriver.Open(s_time);
            var operations = new LocalOperations(driver, new RunDirectory(), s_time);
            int id = operations.Resolve(parse.GetValue(s_device)!);
            long before = operations.Show(id).SizeBytes;
            long after = parse.GetValue(size).From(before);
            await operations.ResizeAsync(id, after, parse.GetValue(shrink));
            output.Device(operations.Show(id) with { Changed = before != after });
            return (int)ExitCode.Success;
        });
        return command;
    }

    private static Verb Detach()
    {
        var force = new Option<bool>("--force")
        {
            Description = "Detach even if the device is in use (its users get errors), belongs to " +
                "a volume of the running daemon, or was created by another program",
        };
        var devices = new Argument<string[]>("DEVICE")
        {
            Description = s_device.Description,
            Arity = ArgumentArity.OneOrMore,
        };
        var command = new Verb("detach", "Remove devices served by any process",
            examples: ["local detach /dev/ublkb0"])
        {
            devices, force, Idempotency.IfExists,
        };
        command.Run(async (parse, output) =>
        {
            using KernelUblkDriver driver = KernelUblkDriver.Open(s_time);
            var operations = new LocalOperations(driver, new RunDirectory(), s_time);
            var detached = new List<DeviceReport>();
            bool mayBeNone = parse.GetValue(Idempotency.IfExists);

            // A wrong name is refused before any device is detached.
            var ids = new List<int>();
            foreach (string name in parse.GetValue(devices)!)
            {
                if ((mayBeNone ? operations.Find(name) : operations.Resolve(name)) is { } found)
                {
                    ids.Add(found);
                }
                else
                {
                    output.Say($"{name} is not attached");
                }
            }

            foreach (int id in ids)
            {
                try
                {
                    DeviceReport device = operations.Show(id);
                    await operations.DetachAsync(id, parse.GetValue(force));
                    detached.Add(device with { State = "detached", Pid = null, Changed = true });
                    output.Say($"{device.Path} detached");
                }
                catch (UblkException missing) when (mayBeNone && ExitCodes.Of(missing) == ExitCode.NotFound)
                {
                    output.Say($"there is no device {id}");
                }
            }

            if (output.IsJson)
            {
                output.Devices(detached);
            }

            return (int)ExitCode.Success;
        });
        return command;
    }

    private static Task<int> Offline(Func<LocalOperations, ExitCode> body)
    {
        using KernelUblkDriver driver = KernelUblkDriver.Open(s_time);
        return Task.FromResult((int)body(new LocalOperations(driver, new RunDirectory(), s_time)));
    }

    private static List<string> WithoutBackground()
    {
        var arguments = new List<string>(Environment.GetCommandLineArgs().Skip(1));
        arguments.Remove(s_background.Name);
        arguments.Remove(Idempotency.IfNotExists.Name);
        return arguments;
    }
}
