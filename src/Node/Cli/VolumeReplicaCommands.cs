using System.CommandLine;
using Ublk.Node.Contracts;

namespace Ublk.Node.Cli;

/// <summary>Commands for the replicas of a volume; each starts a job.</summary>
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
    public IEnumerable<Command> Build() => [Scrub(), Add(), Remove(), Replace()];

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

    private static Argument<uint> Id() => new("ID")
    {
        Description = "Number of the replica, as shown by 'volume show'",
    };
}
