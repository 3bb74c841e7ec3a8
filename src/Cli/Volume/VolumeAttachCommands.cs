using System.CommandLine;
using Ublk.Cli.Apply;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Volume;

/// <summary>Commands that attach, detach and move a volume.</summary>
internal sealed class VolumeAttachCommands(CompletionNames names)
{
    private static readonly HelpGroup[] s_attachGroups =
    [
        new("Frontend",
            ["--ublk", "--nbd", "--vhost-user", "--tls-cert", "--tls-key", "--tls-ca", "--insecure"]),
        new("Outside host", ["--nvme", "--nvme-secret"]),
        new("Takeover", ["--takeover", "--holder", "--writable", "--yes"]),
    ];

    // How long a volume may be detached in the middle of a move.
    private static readonly TimeSpan s_moveGap = TimeSpan.FromSeconds(3);

    private readonly Option<bool> _takeOver = new("--takeover")
    {
        Description = "Take the volume over from a failed node, with its frontends, TLS and read-only " +
            "unless you give others; if that node is still running, it is cut off, and users of the " +
            "volume there get errors",
    };

    private readonly Option<bool> _readOnly = new("--read-only")
    {
        Description = "The device and the export refuse writes",
    };

    private readonly Option<bool> _writable = new("--writable")
    {
        Description = "With --takeover: allow writes, although the volume was attached read-only",
    };

    public Command Attach()
    {
        Argument<string> name = names.Volume();
        Option<string?> node = names.NodeOption("Node to attach the volume to (default: this node)");
        var ublk = new Option<bool>("--ublk")
        {
            Description = "Attach as a block device (the default without another frontend)",
        };
        var nbd = new Option<string?>("--nbd")
        {
            Description = "Serve NBD clients on a unix socket or TCP port of that node (0.0.0.0:PORT or " +
                "[::]:PORT for all its addresses). Without a value, use the default socket (then put this " +
                "option after NAME). Beside --ublk, they can only read",
            HelpName = "SOCKET|HOST:PORT",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var guest = new Option<string?>("--vhost-user")
        {
            Description = "Serve one virtual machine by vhost-user-blk on a unix socket of that node. " +
                "Without a value, use the default socket (then put this option after NAME)",
            HelpName = "SOCKET",
            Arity = ArgumentArity.ZeroOrOne,
        };
        Option<string?> holder = Holder("With --takeover: refuse if a node other than NODE has the volume");
        var nvme = new NvmeOptions();
        var command = new Verb("attach", "Make a volume usable on a node",
            "The command waits until the node serves the volume.",
            examples:
            [
                "volume attach db",
                "volume attach vm1 --node beta --vhost-user",
                "volume attach db --takeover",
            ],
            groups: s_attachGroups)
        {
            name, node, ublk, nbd, guest, nvme.Host, nvme.Secret, _readOnly, _takeOver, holder, _writable,
            AdminVerb.Yes,
        };
        var tls = new TlsFileOptions();
        tls.AddTo(command, nbd);
        return command.Changes(async session =>
        {
            string volume = RequestRules.Volume(session.Value(name));
            string? Address(Option<string?> option) =>
                session.Parse.GetResult(option) is null ? null : session.Value(option) ?? "";
            ExportTlsFiles? files = tls.Read(session.Parse);
            AttachRequest request = RequestRules.Checked(new AttachRequest
            {
                Node = session.Value(node),
                Ublk = session.Value(ublk) || (!session.Value(_takeOver) &&
                    (Address(nbd) ?? Address(guest) ?? Address(nvme.Host)) is null),
                Nbd = Address(nbd),
                VhostUser = Address(guest),
                Nvme = Address(nvme.Host)?.Trim(),
                NvmeSecret = NvmeOptions.ReadSecret(session.Value(nvme.Secret)),
                TlsCert = files?.Certificate,
                TlsKey = files?.Key,
                TlsCa = files?.Authority,
                IsInsecure = session.Value(tls.Insecure) ? true : null,
                TakesOver = session.Value(_takeOver),
                Holder = session.Value(holder),
                IsReadOnly = ReadOnlyOf(session),
            });
            return await AttachAsync(session, volume, request);
        });
    }

    public Command Detach()
    {
        Argument<string> name = names.Volume();
        var force = new Option<bool>("--force")
        {
            Description = "Detach even if the volume is in use (its users get errors) or its " +
                "node is unreachable",
        };
        Option<string?> holder = Holder("Refuse if a node other than NODE has the volume");
        var command = new Verb("detach", "Detach a volume from its node",
            examples: ["volume detach db"])
        {
            name, force, holder, AdminVerb.Yes,
        };
        return command.Changes(
            async session =>
            {
                string volume = RequestRules.Volume(session.Value(name));
                bool isForced = session.Value(force);
                if (isForced)
                {
                    session.Confirm(
                        $"volume {volume} will be detached by force; its users get errors", "volume", volume);
                    VolumeView? before = await Idempotency.FindAsync(
                        () => session.Cluster.CallAsync(VolumeApi.Volume.For(volume), session.Ended));
                    NvmeOptions.WarnOfFence(before, session.Output);
                }

                return await VolumeCommands.ChangeAsync(
                    session, volume,
                    () => session.Cluster.CallAsync(
                        VolumeApi.DetachVolume.For(volume),
                        new DetachRequest(isForced) { Holder = session.Value(holder) }, session.Ended),
                    view => view.Attachment is null, _ => $"{volume} is detached");
            });
    }

    public Command Move()
    {
        Argument<string> name = names.Volume();
        var node = new Argument<string>("NODE") { Description = "Node to move the volume to" };
        node.CompletionSources.Add(_ => names.Nodes);
        return new Verb("move", "Move an attached volume to another node",
            "The command detaches the volume, and attaches it to the other node with the same options. " +
            "An NVMe host goes on using it.",
            examples: ["volume move db beta"])
        {
            name, node,
        }.Changes(async session =>
        {
            string volume = session.Value(name);
            VolumeView? before = await session.BeforeAsync(volume);
            return await AttachedAsync(
                session, before, await MoveAsync(session, volume, session.Value(node)));
        });
    }

    private static async Task<int> AttachAsync(AdminSession session, string volume, AttachRequest request)
    {
        if (request.TakesOver)
        {
            session.Confirm($"volume {volume} will be taken from its current node", "volume", volume);
        }

        VolumeView? before = await session.BeforeAsync(volume);
        VolumeView view =
            await session.Cluster.CallAsync(VolumeApi.AttachVolume.For(volume), request, session.Ended);
        NvmeOptions.Warn(view, session.Output);
        return await AttachedAsync(session, before, view);
    }

    private bool? ReadOnlyOf(AdminSession session) =>
        (session.Value(_readOnly), session.Value(_writable)) switch
        {
            (true, true) => throw new CommandException(
                ExitCode.Usage, "--read-only and --writable exclude each other"),
            (false, false) => null,
            (var isReadOnly, _) => isReadOnly,
        };

    private Option<string?> Holder(string description)
    {
        var holder = new Option<string?>("--holder") { Description = description, HelpName = "NODE" };
        holder.CompletionSources.Add(_ => names.Nodes);
        return holder;
    }

    private static async Task<VolumeView> MoveAsync(AdminSession session, string volume, string node)
    {
        try
        {
            return await session.Cluster.CallAsync(
                VolumeApi.MoveVolume.For(volume), new MoveRequest(node), session.Ended);
        }
        catch (CommandException refused) when (refused.Code == ExitCode.Busy)
        {
            // A concurrent run may be making the same move.
            using var wait = new CommandWait(session);
            VolumeView? now = await wait.BrieflyAsync(
                () => Idempotency.FindAsync(
                    () => session.Cluster.CallAsync(VolumeApi.Volume.For(volume), session.Ended)),
                view => view is { Attachment: null }, s_moveGap);
            if (now?.Attachment?.Node != node)
            {
                throw;
            }

            return now;
        }
    }

    // If much data must be copied first, the node continues in the background, and this command polls.
    private static async Task<int> AttachedAsync(AdminSession session, VolumeView? before, VolumeView after)
    {
        using var wait = new CommandWait(session);
        bool isChanged = before?.Attachment is not { } old || !old.HasFrontends() ||
            old.Node != after.Attachment?.Node;
        return session.Answer(
            isChanged, await session.SettleAsync(wait, after, isAttached: true),
            AdminJson.Default.VolumeView, (view, output) =>
            {
                output.Say(AdminTables.Attached(view));
                NvmeOptions.Advise(view, output);
            });
    }
}
