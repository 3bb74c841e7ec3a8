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

            return true;
        }
    }
}
