using System.Net;
using Ublk.Node.Common;
using Ublk.Node.Raft;

namespace Ublk.Node.Metadata;

/// <content>The voters change, where this node leads (<see cref="VoterKeeper"/>).</content>
internal sealed partial class ClusterMetadata
{
    /// <summary>This node's address, in its one form.</summary>
    public string Address => _options.Address;

    /// <summary>Carries out a step; new voters are got ready by it.</summary>
    /// <param name="step">The step.</param>
    /// <param name="cancellationToken">Gives up, between two parts of it.</param>
    /// <exception cref="MetadataException">A new voter cannot be got ready, or this node does not lead.
    /// </exception>
    /// <exception cref="RaftException">As with <see cref="RaftLog.GrowToThreeAsync"/>.</exception>
    public async Task ChangeVotersAsync(VoterStep step, CancellationToken cancellationToken = default)
    {
        RaftLog log = _part?.Log ?? throw NotLeading(_heard.Leader, null);
        string[] staying = [.. Voters.Where(voter => voter != step.Leaving)];

        // One that comes back empty is got ready when it is no voter any more; all others before anything.
        bool isSame = step.Joining is [var joining] && joining == step.Leaving;
        if (!isSame)
        {
            await InviteAllAsync().ConfigureAwait(false);
        }

        EndPoint[] to = [.. step.Joining.Select(NodePorts.Log)];
        await (step.Kind switch
        {
            VoterStepKind.Grow => log.GrowToThreeAsync(to[0], to[1], cancellationToken),
            VoterStepKind.Complete => log.AddVoterAsync(to[0], cancellationToken),
            VoterStepKind.Undo => log.RemoveVoterAsync(NodePorts.Log(step.Leaving!), cancellationToken),
            VoterStepKind.Replace => log.ReplaceVoterAsync(
                NodePorts.Log(step.Leaving!), to[0], isSame ? InviteAllAsync : null, cancellationToken),
            _ => Task.CompletedTask,
        }).ConfigureAwait(false);

        Task InviteAllAsync() => Task.WhenAll(step.Joining.Select(
            address => _peers.InviteAsync(address, staying, cancellationToken)));
    }
}
