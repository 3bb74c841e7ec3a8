using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Volume;

/// <summary>Commands for the replicas of a volume.</summary>
internal sealed class VolumeReplicaCommands(CompletionNames names)
{
    private const string AnyNode = "Node for the new replica (default: the cluster chooses)";

    private readonly Option<bool> _acceptDamage = new("--accept-damage")
    {
        Description = "Give up a lost replica of a damaged volume although only it may have the correct data",
    };

    private readonly Option<int> _quorum = new("--quorum")
    {
        Description = "Number of replicas that a write waits for after the change (default: a majority)",
        HelpName = "W",
    };

    /// <summary>The verbs.</summary>
    public IEnumerable<Command> Build() => [Scrub(), Add(), Remove(), Replace(), AcceptLoss()];

    private Command Scrub()
    {
        Argument<string> name = names.Volume();
        return new Verb("scrub", "Compare a volume's replicas and repair differences",
            "The volume may be in use, or detached.",
            examples: ["volume scrub db"])
        {
            name,
        }.Changes(async session => await session.FollowAsync(
            await session.Cluster.CallAsync(VolumeApi.ScrubVolume.For(session.Value(name)), session.Ended),
            volume: session.Value(name)));
    }

    private Command Add()
    {
        Argument<string> name = names.Volume();
        Option<string?> node = names.NodeOption(AnyNode);
        return new Verb("add-replica", "Add a replica to a volume",
            "The command waits until the new replica counts toward the quorum.",
            examples: ["volume add-replica db --node gamma"])
        {
            name, node, _quorum, Idempotency.IfNotExists,
        }.Changes(async session =>
        {
            string volume = session.Value(name);
            var request = new ReplicaRequest(session.Value(node), session.Value(_quorum));
            JobView? job = session.Value(Idempotency.IfNotExists)
                ? await AddOnceAsync(session, volume, request)
                : await session.Cluster.CallAsync(VolumeApi.AddReplica.For(volume), request, session.Ended);
            return await FollowAsync(
                session, volume, job, $"{volume} has a replica on {request.Node} already");
        });
    }

    // Null if the replica is there. While it is being added, the daemon returns the job that does it.
    private static async Task<JobView?> AddOnceAsync(
        AdminSession session, string volume, ReplicaRequest request)
    {
        string node = request.Node ?? throw new CommandException(ExitCode.Usage,
            $"{Idempotency.IfNotExists.Name} needs --node, which tells the replica from the others",
            "for a number of replicas, see 'qublk apply --help'");
        async Task<bool> IsThereAsync()
        {
            VolumeView? now = await session.NewestAsync(volume);
            if (now is null || !now.Replicas.Any(replica => replica.Node == node && replica.IsWanted()))
            {
                return false;
            }

            Idempotency.RequireSame(
                $"the replica of volume {volume} on node {node}",
                Difference.Among(
                    ("quorum", $"{now.WriteQuorum}",
                        request.WriteQuorum == 0 ? null : $"{request.WriteQuorum}")),
                $"to change it: qublk volume set {volume} --quorum {request.WriteQuorum}");
            return true;
        }

        if (await IsThereAsync())
        {
            return null;
        }

        try
        {
            return await session.Cluster.CallAsync(VolumeApi.AddReplica.For(volume), request, session.Ended);
        }
        catch (CommandException refused) when (refused.Code == ExitCode.Busy)
        {
            // A concurrent run may have finished meanwhile.
            if (!await IsThereAsync())
            {
                throw;
            }

            return null;
        }
    }

    private Command Remove()
    {
        Argument<string> name = names.Volume();
        Argument<uint> id = Id();
        return new Verb("remove-replica", "Remove a replica and delete its data",
            examples: ["volume remove-replica db 2"])
        {
            name, id, _quorum, AdminVerb.DropSnapshots, _acceptDamage, AdminVerb.Yes, Idempotency.IfExists,
        }.Changes(session =>
        {
            (string volume, uint replica) = (RequestRules.Volume(session.Value(name)), session.Value(id));
            session.Confirm($"replica {replica} of volume {volume} will be deleted", "volume", volume);
            return GiveUpAsync(session, volume, replica, () => session.Cluster.CallAsync(
                VolumeApi.RemoveReplica.For(volume, replica), Leaving(session, null, session.Value(_quorum)),
                session.Ended));
        });
    }

    private Command Replace()
    {
        Argument<string> name = names.Volume();
        Argument<uint> id = Id();
        Option<string?> node = names.NodeOption(AnyNode);
        return new Verb("replace-replica", "Replace a replica with a new one",
            "The old replica is removed once the new one counts toward the quorum.",
            examples: ["volume replace-replica db 2 --node delta"])
        {
            name, id, node, AdminVerb.DropSnapshots, _acceptDamage, Idempotency.IfExists,
        }.Changes(session => GiveUpAsync(
            session, session.Value(name), session.Value(id), () => session.Cluster.CallAsync(
                VolumeApi.ReplaceReplica.For(session.Value(name), session.Value(id)),
                Leaving(session, session.Value(node), 0), session.Ended)));
    }

    private ReplicaRequest Leaving(AdminSession session, string? node, int quorum) => new(node, quorum)
    {
        DropSnapshots = session.Value(AdminVerb.DropSnapshots), AcceptDamage = session.Value(_acceptDamage),
    };

    // A volume never reuses the number of a replica, so a repeated command cannot hit another one.
    private static async Task<int> GiveUpAsync(
        AdminSession session, string volume, uint replica, Func<Task<JobView>> begin)
    {
        JobView? job = null;
        _ = await session.RemoveAsync(
            async () => job = await begin(),
            async () => (await session.Cluster.CallAsync(VolumeApi.Volume.For(volume), session.Ended))
                .Replicas.Any(one => one.Id == replica));
        return await FollowAsync(session, volume, job, $"{volume} has no replica {replica}");
    }

    // Without a job there was nothing to do, but --wait still holds.
    private static async Task<int> FollowAsync(
        AdminSession session, string volume, JobView? job, string otherwise)
    {
        if (job is not null)
        {
            return await session.FollowAsync(job, volume: volume);
        }

        using var wait = new CommandWait(session);
        _ = await session.SettleAsync(
            wait, await session.Cluster.CallAsync(VolumeApi.Volume.For(volume), session.Ended));
        return session.Answer(isChanged: false, volume, otherwise);
    }

    private Command AcceptLoss()
    {
        Argument<string> name = names.Volume();
        Option<string[]> keep = Nodes("--keep", "The nodes whose replicas remain");
        Option<string[]> off = Nodes("--is-off",
            "The nodes of all other replicas. You confirm that they will never run with their data again");
        off.Required = false;
        var plan = new Option<bool>("--plan") { Description = "Only show what may be missing" };
        return new Verb("accept-loss", "Resume a volume that has lost too many replicas",
            "Use this only if those replicas are lost for good. Writes that only they had are lost, and " +
            "you must restart the programs that use the volume.",
            examples:
            [
                "volume accept-loss db --keep alpha --plan",
                "volume accept-loss db --keep alpha --is-off beta --is-off gamma",
            ])
        {
            name, keep, off, plan, AdminVerb.Yes,
        }.Changes(async session =>
        {
            string volume = session.Value(name);
            var request = new LossRequest(session.Value(keep)!, session.Value(off) ?? []);
            LossView loss = await session.Cluster.CallAsync(
                VolumeApi.AcceptLoss.For(volume), request with { IsPlan = true }, session.Ended);
            if (session.Value(plan))
            {
                return session.Answer(loss, AdminJson.Default.LossView, (_, output) => output.Say(loss.Text));
            }

            session.Confirm(loss.Text, "volume", volume);
            NvmeOptions.WarnOfFence(loss.Volume, session.Output);
            ulong before = loss.Volume.Configuration;
            loss = await session.Cluster.CallAsync(VolumeApi.AcceptLoss.For(volume), request, session.Ended);
            using var wait = new CommandWait(session);
            loss = loss with { Volume = await session.SettleAsync(wait, loss.Volume) };
            bool isChanged = loss.Volume.Configuration != before;
            return session.Answer(isChanged, loss, AdminJson.Default.LossView, (_, output) =>
            {
                output.Say(loss.Text);
                output.Say(AdminTables.Attached(loss.Volume));
                output.Say($"check its data, and add replicas with 'qublk volume add-replica {volume}'");
            });
        });
    }

    private Option<string[]> Nodes(string name, string description)
    {
        var option = new Option<string[]>(name)
        {
            Description = description, HelpName = "NODE", Required = true,
            AllowMultipleArgumentsPerToken = true,
            CustomParser = result => [.. result.Tokens.SelectMany(token => token.Value.Split(','))],
        };
        option.CompletionSources.Add(_ => names.Nodes);
        return option;
    }

    private static Argument<uint> Id() => new("ID")
    {
        Description = "Number of the replica, as shown by 'volume show'",
    };
}
