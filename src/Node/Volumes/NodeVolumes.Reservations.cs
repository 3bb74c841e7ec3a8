using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Volumes;

/// <content>Lets only one attachment of a volume begin or end at a time.</content>
internal sealed partial class NodeVolumes
{
    // Returns the existing attachment, or reserves the volume so that only the caller can start one.
    private ServedVolume? FindOrBegin(string volume)
    {
        lock (_lock)
        {
            ServedVolume? there = Find(volume);
            if (there is null)
            {
                Begin(volume, null);
            }

            return there;
        }
    }

    private void Begin(ServedVolume attachment) => Begin(attachment.Name, attachment);

    private void Begin(string volume, ServedVolume? attachment)
    {
        lock (_lock)
        {
            _begun[volume] = attachment;
        }
    }

    private void EndBegun(string volume)
    {
        lock (_lock)
        {
            // The epochs of an attach that was undone must not be used again.
            if (_begun.Remove(volume, out ServedVolume? begun) && begun is { IsRecorded: true } &&
                Find(volume) is null)
            {
                _ended[volume] = (begun.Id, begun.LastEpoch);
            }
        }
    }

    // Starts afresh with a volume that has ended here and is still this node's. True while that is undecided.
    private async Task<bool> RetakeAsync(string id, ulong lastEpoch, bool isAbandoned)
    {
        VolumeRecord? OwnIn(ClusterState state) =>
            state.VolumeWithId(id) is { Attachment: { } now } volume && now.Node == host.Node.Value &&
            (isAbandoned || now.Service is not null) && Find(volume.Name) is null ? volume : null;

        if (_ending.IsCancellationRequested || OwnIn(host.Metadata.State) is null ||
            OwnIn(await ReadAsync(_ending)) is not { Attachment: { } attachment } own)
        {
            return false;
        }

        if (attachment.Epoch > lastEpoch)
        {
            return !TryTake(own);
        }

        // The former writer has used the present epochs.
        await ((Task)host.Metadata.ExecuteAsync(
            AttachVolume.Keeping(own, host.Node.Value, host.Nonce).For(own.Id), _ending))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return true;
    }

    // False while another attachment or its cleanup must finish first.
    private bool TryTake(VolumeRecord volume)
    {
        lock (_lock)
        {
            ulong epoch = volume.Attachment!.Epoch;
            if (Find(volume.Name) is { } there)
            {
                return there.Id == volume.Id && there.LastEpoch >= epoch;
            }

            if (_begun.ContainsKey(volume.Name) || !LeftOf(volume.Name).IsCompleted)
            {
                return false;
            }

            (string? id, ulong ended) = _ended.GetValueOrDefault(volume.Name);
            if (id != volume.Id || ended < epoch)
            {
                Keep(ServedVolume.Resume(host, volume));
            }
            else if (volume.Attachment.Service is not null)
            {
                // A service has adopted an attachment whose end the metadata has not recorded.
                _left[volume.Name] = RetakeAsync(volume.Id, ended, isAbandoned: false);
                return false;
            }

            return true;
        }
    }
}
