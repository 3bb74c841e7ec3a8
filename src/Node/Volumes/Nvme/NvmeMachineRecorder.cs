using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Frontend.Nvme;

namespace Ublk.Node.Volumes.Nvme;

/// <summary>
/// Tells the metadata which machine uses each of this node's subsystems, and reports those that are refused.
/// </summary>
internal sealed class NvmeMachineRecorder(VolumeServices host)
{
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(250);

    // The pause after a failure.
    private static readonly TimeSpan s_retryPause = TimeSpan.FromSeconds(3);

    // A refused machine is reported for so long after its last attempt.
    private static readonly TimeSpan s_refusalLife = TimeSpan.FromMinutes(1);

    public async Task RunAsync(CancellationToken ending)
    {
        while (true)
        {
            bool isDone = true;
            foreach (NvmeVolume volume in host.Nvme.All)
            {
                ReportRefusal(volume);
                NoteSecretRefusal(volume);
                isDone = isDone && await TryRecordAsync(volume, ending);
            }

            await Task.Delay(isDone ? s_pause : s_retryPause, host.Time, ending);
        }
    }

    private void ReportRefusal(NvmeVolume volume)
    {
        if (volume.Subsystem.TakeRefusedAddress() is { } address)
        {
            if (volume.Refusal is null)
            {
                host.Tell(volume.Name, EventKinds.SecondMachine,
                    $"volume {volume.Name} refuses the machine at {address}, because another one with the " +
                    $"same NQN has used it; see 'qublk volume explain {volume.Name}'");
            }

            volume.Refusal = new(address, host.Time.GetTimestamp());
        }
        else if (volume.Refusal is { } last && host.Time.GetElapsedTime(last.Timestamp) > s_refusalLife)
        {
            volume.Refusal = null;
        }
    }

    private void NoteSecretRefusal(NvmeVolume volume)
    {
        if (volume.Subsystem.TakeFailedProof() is { } proof)
        {
            volume.SecretRefusal = new(proof.Address, proof.Reason, host.Time.GetUtcNow());
        }

        if (volume.Subsystem.Path is not null)
        {
            volume.SecretRefusal = null;
        }
    }

    private async Task<bool> TryRecordAsync(NvmeVolume volume, CancellationToken ending)
    {
        if (volume.Subsystem.Sightings.Count == 0 ||
            host.Metadata.State.VolumeWithId(volume.Id) is not { } record)
        {
            return true;
        }

        NvmeSighting? seen = volume.Subsystem.Sightings.FirstOrDefault(one =>
            !ReferenceEquals(one, volume.RecordedSighting) &&
            NvmeRules.AfterSighting(record, one) is not null);
        if (seen is null)
        {
            return true;
        }

        try
        {
            var command = new RecordNvmeMachine(record.Name, seen) { VolumeId = record.Id };
            if (!host.Nvme.HasLeader ||
                (await host.Metadata.ExecuteAsync(command, ending)).Status != CommandStatus.Done)
            {
                return false;
            }

            string text = $"its NVMe host is the machine at {seen.Address}" +
                (seen.Rival is null ? "" : $", and not that at {seen.Rival}");
            VolumeLog.Said(host.Log, LogLevel.Information, record.Name, "nvme-machine", text);
            volume.RecordedSighting = seen;
            return true;
        }
        catch (MetadataException)
        {
            return false;
        }
    }
}
