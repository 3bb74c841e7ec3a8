using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Volumes;

/// <content>Requests for volumes that this node shares with another.</content>
internal sealed partial class NodeVolumes
{
    // This node may not have noticed yet that its attachment was taken over, or its sharing has ended.
    private async Task AwaitOutdatedAsync(string volume, CancellationToken cancellationToken)
    {
        ClusterState state = await host.Metadata.ReadAsync(cancellationToken);
        if (Find(volume) is { } earlier && state.Volume(volume)?.AttachmentOn(host.Node.Value) is null)
        {
            // That attachment waits for the metadata to catch up, so it does not end by itself.
            if (earlier.Loss is null && earlier.LastEpoch > state.VolumeWithId(earlier.Id)?.Epoch)
            {
                throw new CommandException(ExitCode.Busy,
                    $"volume {volume} is still served on node {state.Node(host.Node.Value)?.Name}, in an " +
                    "attachment that the recovered metadata has forgotten",
                    "stop its users, restart the daemon there, and repeat the command");
            }

            await earlier.Gone.WaitAsync(s_leftLimit, host.Time, cancellationToken);
            Forget(earlier);
        }
    }

    // A takeover on the standby keeps its frontends, and their clients.
    private async Task<bool> TryTakeFromPartnerAsync(string volume, CancellationToken cancellationToken)
    {
        if (host.Metadata.State.Volume(volume) is not
            { Sharing: { } sharing, Attachment: { } writer, Id: var id })
        {
            return false;
        }

        uint partner = writer.Node == host.Node.Value ? sharing.Standby.Node : writer.Node;
        CommandAnswer answer = await host.Metadata.ExecuteAsync(
            new UnshareVolume(volume, partner).For(id), cancellationToken);
        return answer.Status == CommandStatus.Done ? true : throw AttachmentRules.Refusal(answer);
    }

    // An unshare must not end the only attachment, nor an orderly detach one of two.
    private async Task CheckSharingAsync(PeerDetachRequest request)
    {
        ClusterState state = request.IsUnshare ? await host.Metadata.ReadAsync() : host.Metadata.State;
        if (state.Volume(request.Volume) is not { } volume)
        {
            return;
        }

        string? problem = null;
        if (request.IsUnshare)
        {
            problem = SharingRules.ProblemOfUnsharing(state, volume, host.Node.Value);
        }
        else if (!request.IsForced)
        {
            problem = SharingRules.ObstacleOf(state, volume);
        }

        if (problem is not null)
        {
            throw new CommandException(ExitCode.Busy, problem);
        }
    }
}
