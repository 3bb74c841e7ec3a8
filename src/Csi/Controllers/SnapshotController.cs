using System.Text.Json.Nodes;
using Grpc.Core;
using Ublk.Csi.Kubernetes;
using Ublk.Csi.Protocol;
using Ublk.Csi.Provisioning;

namespace Ublk.Csi.Controllers;

/// <summary>
/// Takes and deletes the snapshots of VolumeSnapshotContents. The cluster's snapshot-controller makes those
/// from VolumeSnapshots, and the names here are its protocol.
/// </summary>
internal sealed class SnapshotController(ControllerContext context, SnapshotProvisioner snapshots)
{
    private const string Prefix = "snapshot.storage.kubernetes.io";
    private const string BeingCreated = $"{Prefix}/volumesnapshot-being-created";
    private const string BeingDeleted = $"{Prefix}/volumesnapshot-being-deleted";
    private const string Finalizer = $"{Prefix}/volumesnapshotcontent-bound-protection";

    private readonly KubeClient _api = context.Api;

    public IEnumerable<WorkItem> List() =>
    [
        .. from content in context.Contents
           where IsToDelete(content) ? content.HasFinalizer(Finalizer)
               : content.Status?.SnapshotHandle is null || content.Annotation(BeingCreated) is not null
           select new WorkItem(
               $"snapshot {content.Name}",
               ended => IsToDelete(content) ? DeleteAsync(content, ended) : TakeAsync(content, ended))
           {
               Failure = (KubeKind.Contents, content, "SnapshotFailed"),
           },
        new WorkItem("the check of snapshots", CheckAsync) { Rest = TimeSpan.FromMinutes(1) },
    ];

    private static bool IsToDelete(SnapshotContent content) => content.IsDeleted &&
        (content.Annotation(BeingDeleted) == "yes" || content.Spec.VolumeSnapshotRef.Uid is null or "");

    private static bool DeletesSnapshot(SnapshotContent content) =>
        IsToDelete(content) && content.Spec.DeletionPolicy == "Delete";

    private static string NameOf(SnapshotContent content) => $"snapshot-{content.Spec.VolumeSnapshotRef.Uid}";

    private async Task TakeAsync(SnapshotContent content, CancellationToken ended)
    {
        if (content.Status?.SnapshotHandle is null)
        {
            content = await _api.AnnotateAsync(KubeKind.Contents, content, BeingCreated, "yes", ended);
            content = await ShowAsync(content, await SnapshotForAsync(content, ended), ended);
        }

        _ = await _api.AnnotateAsync(KubeKind.Contents, content, BeingCreated, null, ended);
    }

    private async Task<Snapshot> SnapshotForAsync(SnapshotContent content, CancellationToken ended)
    {
        try
        {
            if (content.Spec.Source.VolumeHandle is not { } volume)
            {
                return (await snapshots.ListAsync(ended))
                    .FirstOrDefault(one => one.SnapshotId == content.Handle)
                    ?? throw CsiErrors.Fail(StatusCode.NotFound, $"there is no snapshot {content.Handle}");
            }

            var request = new CreateSnapshotRequest { SourceVolumeId = volume, Name = NameOf(content) };
            if (content.Spec.VolumeSnapshotClassName is { } name)
            {
                SnapshotClass? kind = await _api.GetAsync(KubeKind.SnapshotClasses, name, ended);
                request.Parameters.Add(kind?.Parameters ?? []);
            }

            return (await snapshots.CreateAsync(request, ended)).Snapshot;
        }
        catch (Exception failure) when (CsiErrors.StatusOf(failure) is { } status)
        {
            // From there, the snapshot-controller brings it to the user's VolumeSnapshot.
            _ = await FailAsync(content, status.Detail, ended);
            throw;
        }
    }

    // A snapshot may exist although its content does not name it yet.
    private async Task DeleteAsync(SnapshotContent known, CancellationToken ended)
    {
        if (await _api.GetAsync(KubeKind.Contents, known.Key, ended) is not { } content ||
            content.Metadata.Uid != known.Metadata.Uid || !IsToDelete(content))
        {
            return;
        }

        if (DeletesSnapshot(content) && content.HasFinalizer(Finalizer))
        {
            string id = content.Handle ?? $"{content.Spec.Source.VolumeHandle}@{NameOf(content)}";
            await DeleteUnlessKeptAsync(id, ended);
        }

        _ = await _api.SetFinalizerAsync(KubeKind.Contents, content, Finalizer, isSet: false, ended);
    }

    // A second content is the way to bring a snapshot into another namespace.
    private async Task DeleteUnlessKeptAsync(string id, CancellationToken ended)
    {
        (List<SnapshotContent> all, _) = await _api.ListAsync(KubeKind.Contents, null, ended);
        if (all.Find(one => one.Spec.Driver == DriverNames.Driver && one.Handle == id &&
            !DeletesSnapshot(one)) is { } owner)
        {
            await context.Events.TellAsync(KubeKind.Contents, owner, "SnapshotKept",
                $"snapshot {id} is not deleted, because VolumeSnapshotContent {owner.Name} names it", ended,
                isWarning: false);
            return;
        }

        _ = await snapshots.DeleteAsync(new() { SnapshotId = id }, ended);
    }

    // A snapshot can be lost with its disks, or be deleted by hand.
    private async Task CheckAsync(CancellationToken ended)
    {
        ILookup<string, Snapshot>? found = null;
        foreach (SnapshotContent content in context.Contents)
        {
            if (content is { IsDeleted: false, Status: { SnapshotHandle: { } id, ReadyToUse: var wasReady } })
            {
                found ??= (await snapshots.ListAsync(ended)).Where(one => one.ReadyToUse)
                    .ToLookup(one => one.SnapshotId, StringComparer.Ordinal);
                if (wasReady == found.Contains(id))
                {
                    continue;
                }

                if (found.Contains(id))
                {
                    _ = await ShowAsync(content, found[id].First(), ended);
                }
                else
                {
                    _ = await FailAsync(content, $"snapshot {id} is lost; see 'qublk snapshot list'", ended);
                }
            }
        }
    }

    private Task<SnapshotContent> ShowAsync(
        SnapshotContent content, Snapshot snapshot, CancellationToken ended) =>
        SetStatusAsync(content, new JsonObject
        {
            ["snapshotHandle"] = snapshot.SnapshotId, ["restoreSize"] = snapshot.SizeBytes,
            ["creationTime"] = (snapshot.CreationTime.Seconds * 1_000_000_000) + snapshot.CreationTime.Nanos,
            ["readyToUse"] = snapshot.ReadyToUse, ["error"] = null,
        }, ended);

    // The snapshot-controller passes an error on only if its time differs from that of the last one.
    private Task<SnapshotContent> FailAsync(SnapshotContent content, string why, CancellationToken ended)
    {
        string now = $"{context.Time.GetUtcNow().UtcDateTime:s}Z";
        var error = new JsonObject { ["message"] = why, ["time"] = now };
        return SetStatusAsync(content, new() { ["readyToUse"] = false, ["error"] = error }, ended);
    }

    private Task<SnapshotContent> SetStatusAsync(
        SnapshotContent content, JsonObject status, CancellationToken ended) =>
        _api.PatchAsync(KubeKind.Contents, content, new() { ["status"] = status }, ended, "/status");
}
