using System.CommandLine;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;

namespace Ublk.Node.Cli;

/// <summary>Commands that manage volumes and their attachments.</summary>
/// <param name="names">Names that can be completed.</param>
internal sealed class VolumeCommands(CompletionNames names)
{
    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(500);

    /// <summary>The command group.</summary>
    public Command Build()
    {
        var sharing = new VolumeSharingCommands(names);
        var volume = new Command("volume", "Replicated volumes: create, attach, move, grow, show, delete")
        {
            Create(), List(), Show(), Explain(), Delete(),
            Attach(), Detach(), Move(), sharing.Share(), sharing.Unshare(), Resize(), Set(),
        };
        foreach (Command verb in new VolumeReplicaCommands(names).Build())
        {
            volume.Subcommands.Add(verb);
        }

        return volume.AsksDaemon();
    }

    private Command Create()
    {
        var name = new Argument<string>("NAME") { Description = "Name of the new volume" };
        var options = new VolumeCreateOptions(names);
        var command = new Command("create",
            "Create a volume that reads as zeros; its block size and checksum setting cannot " +
            "be changed later")
        {
            name,
        };
        options.AddTo(command);
        return command.Runs(async session => session.Answer(
            await session.Cluster.CreateVolumeAsync(
                options.Read(session, session.Value(name)), session.Ended).ConfigureAwait(false),
            AdminJson.Default.VolumeView, (volume, output) => output.Say(
                $"{AdminTables.Summary(volume)}; attach it with 'qublk volume attach {volume.Name}'")));
    }

    private static Command List() => new Command("list", "List all volumes").Runs(async session =>
        session.Answer(
            await session.Cluster.VolumesAsync(session.Ended).ConfigureAwait(false),
            AdminJson.Default.IReadOnlyListVolumeView, AdminTables.Volumes));

    private Command Show()
    {
        Argument<string> name = names.Volume();
        return new Command("show", "Show a volume, its replicas, and where it is attached") { name }.Runs(
            async session => session.Answer(
                await session.Cluster.VolumeAsync(session.Value(name), session.Ended).ConfigureAwait(false),
                AdminJson.Default.VolumeView, AdminTables.Volume));
    }

    private Command Explain()
    {
        Argument<string> name = names.Volume();
        return new Command("explain", "Explain a volume's health and what to do about it") { name }.Runs(
            async session => session.Answer(
                await session.Cluster.ExplainAsync(session.Value(name), session.Ended)
                    .ConfigureAwait(false),
                AdminJson.Default.Explanation, AdminTables.Explanation));
    }

    private Command Delete()
    {
        Argument<string> name = names.Volume();
        return new Command("delete", "Delete a detached volume and all of its data")
        {
            name, AdminVerb.Yes,
        }.Runs(async session =>
        {
            string volume = RequestRules.Volume(session.Value(name));
            session.Confirm($"volume {volume} will be deleted, with all of its data", "volume", volume);
            await session.Cluster.DeleteVolumeAsync(volume, session.Ended).ConfigureAwait(false);
            session.Output.Say($"{volume} is deleted");
            return (int)ExitCode.Success;
        });
    }

    private Command Attach()
    {
        Argument<string> name = names.Volume();
        Option<string?> node = names.NodeOption("Node to attach the volume to (default: this node)");
        var ublk = new Option<bool>("--ublk")
        {
            Description = "Attach as a block device (the default unless --nbd is given)",
        };
        var nbd = new Option<string?>("--nbd")
        {
            Description = "Serve NBD clients on a unix socket or TCP port of that node (0.0.0.0:PORT or " +
                "[::]:PORT for all its addresses). Without a value, use the default socket (then put this " +
                "option after NAME)",
            HelpName = "SOCKET|HOST:PORT",
            Arity = ArgumentArity.ZeroOrOne,
        };
        var takeOver = new Option<bool>("--takeover")
        {
            Description = "Take the volume over from a failed node; if that node is still running, it is " +
                "cut off, and users of the volume there get errors",
        };
        var command = new Command("attach", "Make a volume usable on a node, and wait until it is served")
        {
            name, node, ublk, nbd, takeOver, AdminVerb.Yes,
        };
        var tls = new TlsFileOptions();
        tls.AddTo(command, nbd);
        return command.Runs(async session =>
        {
            string volume = RequestRules.Volume(session.Value(name));
            bool hasNbd = session.Parse.GetResult(nbd) is not null;
            ExportTlsFiles? files = tls.Read(session.Parse);
            AttachRequest request = RequestRules.Checked(new AttachRequest
            {
                Node = session.Value(node),
                Ublk = session.Value(ublk) || !hasNbd,
                Nbd = hasNbd ? session.Value(nbd) ?? "" : null,
                TlsCert = files?.Certificate,
                TlsKey = files?.Key,
                TlsCa = files?.Authority,
                TakesOver = session.Value(takeOver),
            });
            if (request.TakesOver)
            {
                session.Confirm($"volume {volume} will be taken from its current node", "volume", volume);
            }

            VolumeView view =
                await session.Cluster.AttachAsync(volume, request, session.Ended).ConfigureAwait(false);
            if (files is null && NbdAddress.TryParse(request.Nbd ?? "", out NbdAddress? address, out _) &&
                address!.WarningWithoutTls() is { } warning)
            {
                session.Output.Remark($"qublk: {warning}");
            }

            return await ServedAsync(session, view).ConfigureAwait(false);
        });
    }

    private Command Detach()
    {
        Argument<string> name = names.Volume();
        var force = new Option<bool>("--force")
        {
            Description = "Detach even if the volume is in use (its users get errors) or its " +
                "node is unreachable",
        };
        return new Command("detach", "Detach a volume from its node") { name, force, AdminVerb.Yes }.Runs(
            async session =>
            {
                string volume = RequestRules.Volume(session.Value(name));
                bool isForced = session.Value(force);
                if (isForced)
                {
                    session.Confirm(
                        $"volume {volume} will be detached by force; its users get errors", "volume", volume);
                }

                return session.Answer(
                    await session.Cluster.DetachAsync(volume, new DetachRequest(isForced), session.Ended)
                        .ConfigureAwait(false),
                    AdminJson.Default.VolumeView, (_, output) => output.Say($"{volume} is detached"));
            });
    }

    private Command Move()
    {
        Argument<string> name = names.Volume();
        var node = new Argument<string>("NODE") { Description = "Node to move the volume to" };
        node.CompletionSources.Add(_ => names.Nodes);
        return new Command("move",
            "Detach a volume and attach it to another node with the same options")
        {
            name, node,
        }.Runs(async session => await ServedAsync(session, await session.Cluster.MoveAsync(
            session.Value(name), new MoveRequest(session.Value(node)), session.Ended)
            .ConfigureAwait(false)).ConfigureAwait(false));
    }

    // If much data must be copied first, the node continues in the background, and this command polls.
    private static async Task<int> ServedAsync(AdminSession session, VolumeView view)
    {
        bool IsAwaited() => view.Attachment is { } now && !AdminTables.IsServed(now);
        if (IsAwaited())
        {
            Output.Note($"qublk: {AdminTables.Attached(view)}; Ctrl-C ends this wait only");
        }

        while (IsAwaited())
        {
            await Task.Delay(s_lookPause, session.Around.Time, session.Ended).ConfigureAwait(false);
            view = await session.Cluster.VolumeAsync(view.Name, session.Ended).ConfigureAwait(false);
        }

        return session.Answer(
            view, AdminJson.Default.VolumeView, (view, output) => output.Say(AdminTables.Attached(view)));
    }

    private Command Resize()
    {
        Argument<string> name = names.Volume();
        var size = new Argument<long>("SIZE")
        {
            Description = "New size, at least the current size: bytes, or with K, M, G, T",
            CustomParser = ArgumentParsers.Size,
        };
        return new Command("resize", "Make a volume larger, while it is in use") { name, size }.Runs(
            async session => session.Answer(
                await session.Cluster.ResizeAsync(
                    session.Value(name), new ResizeRequest(session.Value(size)), session.Ended)
                    .ConfigureAwait(false),
                AdminJson.Default.VolumeView,
                (view, output) => output.Say($"{view.Name} has {Sizes.Format(view.SizeBytes)}")));
    }

    private Command Set()
    {
        Argument<string> name = names.Volume();
        Option<Acknowledgement?> ack = VolumeCreateOptions.Ack();
        Option<QuorumLossPolicy?> loss = VolumeCreateOptions.QuorumLoss();
        Option<FailoverPolicy?> failover = VolumeCreateOptions.Failover();
        var quorum = new Option<int?>("--quorum") { Description = "Replicas that a write waits for" };
        return new Command("set",
            "Change a volume's settings; omitted settings stay. --ack and --on-quorum-loss take effect at " +
            "the next attach, --failover and --quorum immediately")
        {
            name, ack, loss, failover, quorum,
        }.Runs(async session => session.Answer(
            await session.Cluster.SetAsync(session.Value(name), new VolumeSettings
            {
                Acknowledges = session.Value(ack),
                OnQuorumLoss = session.Value(loss),
                Failover = session.Value(failover),
                WriteQuorum = session.Value(quorum),
            }, session.Ended).ConfigureAwait(false),
            AdminJson.Default.VolumeView,
            (view, output) => output.Say(AdminTables.Summary(view))));
    }
}
