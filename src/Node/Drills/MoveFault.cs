using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Drills.Faults;
using Ublk.Node.Operations;
using Ublk.Node.Services;

namespace Ublk.Node.Drills;

/// <summary>
/// Gives volumes to another node, by a move or by a takeover. The drill volume goes first, so an operator's
/// volume stays if that fails, or if the drill is stopped meanwhile.
/// </summary>
internal sealed class MoveFault(ClusterAccess cluster, PeerDrillRequest request, Func<bool> isWanted) : IFault
{
    private readonly List<string> _proof = [];
    private readonly string[] _volumes =
        request.Request.Volume is { } named ? [DrillVolume.Name, named] : [DrillVolume.Name];

    public string UndoByHand => request.Request.Service is { } service
        ? $"qublk service explain {service}" : $"qublk volume attach {_volumes[^1]}";

    public async Task BeginAsync()
    {
        foreach (string volume in _volumes.TakeWhile(_ => isWanted()))
        {
            if ((await cluster.ReadVolumeAsync(volume)).Attachment is not { } from ||
                from.Node != request.Roles.Host ||
                cluster.Metadata.State.Node(request.Roles.Others[0]) is not { } to)
            {
                throw new CommandException(ExitCode.Busy, $"volume {volume} is no longer where it was");
            }

            if (request.Scenario.Harm == Harm.Move)
            {
                await cluster.MoveAsync(volume, from, to, CancellationToken.None);
            }
            else
            {
                _ = await cluster.AskAsync(
                    to.Id, NodeRpcs.Attach,
                    cluster.PeerRequestFor(volume, from, to) with { TakesOver = true },
                    CancellationToken.None);
            }

            AttachmentRecord? now = (await cluster.ReadVolumeAsync(volume)).Attachment;
            if (now?.Node == to.Id && now.Epoch > from.Epoch)
            {
                _proof.Add($"node {to.Name} has volume {volume} in epoch {now.Epoch}, after {from.Epoch}");
            }
        }

        if (request.Request.Service is { } service && isWanted())
        {
            await new ServiceMoves(cluster).MoveAsync(service, new(), request.Roles.Host, default);
            _proof.Add($"service {service} has left its host");
        }
    }

    public Task<string?> ProveAsync() => Task.FromResult(
        _proof.Count == _volumes.Length + (request.Service is null ? 0 : 1)
            ? string.Join("; ", _proof) : null);

    public Task EndAsync() => Task.CompletedTask;

    public Task<string?> ConfirmEndAsync() => Task.FromResult(
        _volumes.All(volume => cluster.Metadata.State.Volume(volume)?.Attachment is not null)
            ? "the metadata names a host for each volume" : null);
}
