using System.CommandLine;
using Ublk.Node.Contracts;

namespace Ublk.Node.Cli;

/// <summary>The verbs for the replicas of a volume; they begin work that takes its time.</summary>
/// <param name="names">Names that can be completed.</param>
internal sealed class VolumeReplicaCommands(CompletionNames names)
{
    private const string AnyNode = "Node that is to have it; without it the cluster chooses";

    private readonly Option<int> _quorum = new("--quorum")
    {
        Description = "Replicas that a write waits for from then on; without it a majority",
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
        return new Command("add-replica", "Give a volume one more replica, and wait until it counts")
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
        return new Command("remove-replica", "Give up one replica of a volume; its data there is deleted")
        {
            name, id, _quorum, AdminVerb.Yes,
        }.BeginsWork().Runs(async session =>
        {
            string volume = RequestRules.Volume(session.Value(name));
            session.Confirm(
                $"replica {session.Value(id)} of volume {volume} is given up, and deleted", "volume", volume);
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
            "Put a new replica in the place of another, which is given up when the new one counts")
        {
            name, id, node,
        }.BeginsWork().Runs(async session => await session.FollowAsync(
            await session.Cluster.ReplaceReplicaAsync(
                session.Value(name), session.Value(id), new ReplicaRequest(session.Value(node)),
                session.Ended).ConfigureAwait(false)).ConfigureAwait(false));
    }

    private static Argument<uint> Id() => new("ID")
    {
        Description = "Number of the replica, as 'volume show' has it",
    };
}
