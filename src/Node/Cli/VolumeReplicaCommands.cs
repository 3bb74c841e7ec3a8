using System.CommandLine;
using Ublk.Node.Contracts;

namespace Ublk.Node.Cli;

/// <summary>Commands for the replicas of a volume.</summary>
/// <param name="names">Names that can be completed.</param>
internal sealed class VolumeReplicaCommands(CompletionNames names)
{
    private const string AnyNode = "Node for the new replica (default: the cluster chooses)";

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
        return new Command("scrub", "Compare all replicas of an attached volume, and repair what differs")
        {
            name,
        }.BeginsWork().Runs(async session => await session.FollowAsync(
            await session.Cluster.ScrubAsync(session.Value(name), session.Ended).ConfigureAwait(false))
            .ConfigureAwait(false));
    }

    private Command Add()
    {
        Argument<string> name = names.Volume();
        Option<string?> node = names.NodeOption(AnyNode);
        return new Command("add-replica", "Add a replica, and wait until it counts toward the quorum")
        {
            name, node, _quorum,
        }.BeginsWork().Runs(async session =>
        {
            var request = new ReplicaRequest(session.Value(node), session.Value(_quorum));
            return await session.FollowAsync(await session.Cluster.AddReplicaAsync(
                session.Value(name), request, session.Ended).ConfigureAwait(false)).ConfigureAwait(false);
        });
    }

    private Command Remove()
    {
        Argument<string> name = names.Volume();
        Argument<uint> id = Id();
        return new Command("remove-replica", "Remove one replica of a volume and delete that replica's data")
        {
            name, id, _quorum, AdminVerb.Yes,
        }.BeginsWork().Runs(async session =>
        {
            string volume = RequestRules.Volume(session.Value(name));
            session.Confirm(
                $"replica {session.Value(id)} of volume {volume} will be deleted", "volume", volume);
            return await session.FollowAsync(await session.Cluster.RemoveReplicaAsync(
                volume, session.Value(id), new ReplicaRequest(null, session.Value(_quorum)), session.Ended)
                .ConfigureAwait(false)).ConfigureAwait(false);
        });
    }

    private Command Replace()
    {
        Argument<string> name = names.Volume();
        Argument<uint> id = Id();
        Option<string?> node = names.NodeOption(AnyNode);
        return new Command("replace-replica",
            "Replace a replica; the old one is removed once the new one counts toward the quorum")
        {
            name, id, node,
        }.BeginsWork().Runs(async session => await session.FollowAsync(
            await session.Cluster.ReplaceReplicaAsync(
                session.Value(name), session.Value(id), new ReplicaRequest(session.Value(node)),
                session.Ended).ConfigureAwait(false)).ConfigureAwait(false));
    }

    private Command AcceptLoss()
    {
        Argument<string> name = names.Volume();
        Option<string[]> keep = Nodes("--keep", "The nodes whose replicas remain");
        Option<string[]> off = Nodes("--is-off",
            "The nodes of all other replicas. You confirm that they will never run with their data again");
        var plan = new Option<bool>("--plan") { Description = "Only show what may be missing" };
        return new Command("accept-loss",
            "Continue a volume after too many of its replicas are lost for good. Writes that only they had " +
            "are lost, and the volume's users must be restarted")
        {
            name, keep, off, plan, AdminVerb.Yes,
        }.Runs(async session =>
        {
            string volume = session.Value(name);
            var request = new LossRequest(session.Value(keep)!, session.Value(off)!);
            LossView loss = await session.Cluster.AcceptLossAsync(
                volume, request with { IsPlan = true }, session.Ended).ConfigureAwait(false);
            if (session.Value(plan))
            {
                return session.Answer(loss, AdminJson.Default.LossView, (_, output) => output.Say(loss.Text));
            }

            session.Confirm(loss.Text, "volume", volume);
            loss = await session.Cluster.AcceptLossAsync(volume, request, session.Ended)
                .ConfigureAwait(false);
            return session.Answer(loss, AdminJson.Default.LossView, (_, output) =>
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
