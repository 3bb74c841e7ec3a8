using Grpc.Core;
using Ublk.Common;
using Ublk.Csi.Kubernetes;
using Ublk.Csi.Protocol;
using Ublk.Csi.Provisioning;

namespace Ublk.Csi.Controllers;

/// <summary>Gives claims their volumes, and deletes the volumes that claims have released.</summary>
internal sealed class ClaimController(
    ControllerContext context, VolumeProvisioner volumes, ClaimRestorer restorer)
{
    // Set before the volume is made, and removed when a PersistentVolume owns it. So no volume is forgotten.
    private const string ClaimFinalizer = $"{DriverNames.Driver}/provisioning";

    private readonly KubeClient _api = context.Api;

    public IEnumerable<WorkItem> List(KubeState state) =>
    [
        .. from claim in state.Claims.Values
           where claim.HasFinalizer(ClaimFinalizer) ||
               (Waits(claim) && !state.Volumes.ContainsKey(ClaimTranslation.VolumeNameOf(claim)))
           select new WorkItem($"provisioning of {claim.Metadata.Uid}", ended => ProvisionAsync(claim, ended))
           {
               Failure = (KubeKind.Claims, claim, "ProvisioningFailed"),
           },
        .. from volume in state.Volumes.Values
           where IsDue(volume)
           select new WorkItem($"deletion of {volume.Name}", ended => ReclaimAsync(volume.Name, ended))
           {
               Failure = (KubeKind.Volumes, volume, "VolumeFailedDelete"),
           },
    ];

    /// <summary>
    /// Whether a PersistentVolume asks the driver to delete its volume. Several may name one volume, which is
    /// deleted only if they all ask for that.
    /// </summary>
    public static bool DeletesVolume(PersistentVolume volume) =>
        volume.Annotation(ClaimTranslation.ProvisionedBy) == DriverNames.Driver &&
        volume is { Status.Phase: "Released", Spec.PersistentVolumeReclaimPolicy: "Delete" };

    // A PersistentVolume that is deleted before its claim stays bound until that has gone too.
    private static bool IsDue(PersistentVolume volume) =>
        volume.Handle is not null &&
        volume.Annotation(ClaimTranslation.ProvisionedBy) == DriverNames.Driver &&
        (DeletesVolume(volume) || (volume.IsDeleted && volume.Status?.Phase is not ("Bound" or "Pending"))) &&
        (!volume.IsDeleted || volume.HasFinalizer(ClaimTranslation.VolumeFinalizer));

    // Another kind of source is filled by its populator.
    private static bool Waits(Claim claim) =>
        claim is { IsDeleted: false, Spec.VolumeName: null or "" } &&
        claim.Annotation("volume.kubernetes.io/storage-provisioner") == DriverNames.Driver &&
        claim.Spec.DataSourceRef is null or { Kind: "PersistentVolumeClaim", ApiGroup: null or "" } or
            { Kind: "VolumeSnapshot", ApiGroup: KubeKind.SnapshotGroup } or { ApiGroup: DriverNames.Driver };

    private async Task ProvisionAsync(Claim known, CancellationToken ended)
    {
        if (await _api.GetAsync(KubeKind.Claims, known.Key, ended) is not { } claim ||
            claim.Metadata.Uid != known.Metadata.Uid)
        {
            return;
        }

        string name = ClaimTranslation.VolumeNameOf(claim);
        if (claim.Spec.VolumeName != name && await _api.GetAsync(KubeKind.Volumes, name, ended) is null)
        {
            if (Waits(claim))
            {
                await CreateAsync(claim, ended);
                claim = await _api.GetAsync(KubeKind.Claims, known.Key, ended) ?? claim;
            }
            else if (claim.HasFinalizer(ClaimFinalizer))
            {
                await DeleteUnlessKeptAsync(name, ended);
            }
        }

        _ = await _api.SetFinalizerAsync(KubeKind.Claims, claim, ClaimFinalizer, isSet: false, ended);
    }

    private async Task CreateAsync(Claim claim, CancellationToken ended)
    {
        string name = ClaimTranslation.ClassOf(claim);
        StorageClass kind = context.Classes.GetValueOrDefault(name) ??
            throw CsiErrors.Invalid($"there is no StorageClass {name} of this driver");
        Reference? source = claim.Spec.DataSourceRef;
        if (source?.Namespace is { } space && space != claim.Metadata.Namespace)
        {
            throw CsiErrors.Invalid("the source of a claim must be in its namespace");
        }

        bool isRestore = source?.ApiGroup == DriverNames.Driver;
        var translation = new ClaimTranslation(claim, kind);
        CreateVolumeRequest request = translation.ToRequest(
            translation.PreferredAmong(context.State.Nodes),
            source is null || isRestore ? null : await SourceAsync(claim, source, ended));
        _ = await _api.SetFinalizerAsync(KubeKind.Claims, claim, ClaimFinalizer, isSet: true, ended);
        CreateVolumeResponse made = isRestore
            ? await volumes.CreateAsync(request, wanted => restorer.RestoreAsync(claim, wanted, ended), ended)
            : await volumes.CreateAsync(request, ended);
        Volume volume = made.Volume;
        await _api.CreateAsync(KubeKind.Volumes, null, translation.ToPersistentVolume(volume), ended);
        await context.Events.TellAsync(KubeKind.Claims, claim, "ProvisioningSucceeded",
            $"volume {volume.VolumeId} has {Sizes.Format(volume.CapacityBytes)}", ended, isWarning: false);
        if (translation.HasUnusedSecret)
        {
            await context.Events.TellAsync(KubeKind.Claims, claim, "NotEncrypted",
                $"the volume is not encrypted: the class {name} names a Secret, but lacks the parameter " +
                $"{VolumeClass.Encryption}: {DriverNames.Luks}", ended);
        }
    }

    private async Task<VolumeContentSource> SourceAsync(
        Claim claim, Reference source, CancellationToken ended)
    {
        string key = KubeObject.KeyOf(claim.Metadata.Namespace, source.Name!);
        if (source.Kind == KubeKind.Claims.Kind)
        {
            KubeState state = context.State;
            Claim? original = state.Claims.GetValueOrDefault(key);

            // A copy that has begun goes on although its source's claim is deleted.
            string? handle = await volumes.SourceOfAsync(ClaimTranslation.VolumeNameOf(claim), ended) ??
                (original is { Status.Phase: "Bound" } && original.Spec.VolumeMode == claim.Spec.VolumeMode
                    ? state.VolumeOf(key)?.Handle : null);
            return handle is not null ? new() { Volume = new() { VolumeId = handle } }
                : throw CsiErrors.Invalid(
                    $"the source {key} must be a bound claim of this driver, with the same volumeMode");
        }

        // The content must name the snapshot too, or a user could name another namespace's content.
        VolumeSnapshot? snapshot = await _api.GetAsync(KubeKind.VolumeSnapshots, key, ended);
        SnapshotContent content = context.Contents.FirstOrDefault(one => one.Handle is not null &&
            one.Name == snapshot?.Status?.BoundVolumeSnapshotContentName &&
            one.Spec.VolumeSnapshotRef.Uid == snapshot.Metadata.Uid) ??
            throw CsiErrors.Fail(StatusCode.Unavailable,
                $"the VolumeSnapshot {key} is missing, not ready, or another driver's");
        return (content.Spec.SourceVolumeMode ?? claim.Spec.VolumeMode) == claim.Spec.VolumeMode ||
            content.Annotation("snapshot.storage.kubernetes.io/allow-volume-mode-change") == "true"
            ? new() { Snapshot = new() { SnapshotId = content.Handle } }
            : throw CsiErrors.Invalid($"the VolumeSnapshot {key} is of a claim with another volumeMode");
    }

    private async Task ReclaimAsync(string name, CancellationToken ended)
    {
        if (await _api.GetAsync(KubeKind.Volumes, name, ended) is not { } volume || !IsDue(volume))
        {
            return;
        }

        if (DeletesVolume(volume))
        {
            await DeleteUnlessKeptAsync(volume.Handle!, ended);
        }

        // It goes even if another one keeps its volume. If it waited, it would delete the volume as soon as
        // the other had gone, against that one's policy.
        _ = await _api.SetFinalizerAsync(
            KubeKind.Volumes, volume, ClaimTranslation.VolumeFinalizer, isSet: false, ended);
        await _api.DeleteAsync(KubeKind.Volumes, volume, ended);
    }

    private async Task DeleteUnlessKeptAsync(string handle, CancellationToken ended)
    {
        // The watch may lag, so the API server is asked.
        (List<PersistentVolume> all, _) = await _api.ListAsync(KubeKind.Volumes, null, ended);
        if (all.Find(one => one.Handle == handle && !DeletesVolume(one)) is { } owner)
        {
            await context.Events.TellAsync(KubeKind.Volumes, owner, "VolumeKept",
                $"volume {handle} is not deleted with its former claim, because PersistentVolume " +
                $"{owner.Name} names it", ended, isWarning: false);
            return;
        }

        _ = await volumes.DeleteAsync(new() { VolumeId = handle }, ended);
        context.Log.Said($"volume {handle} is deleted");
    }
}
