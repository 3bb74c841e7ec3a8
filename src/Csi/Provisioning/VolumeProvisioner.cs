using System.Collections.ObjectModel;
using Grpc.Core;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi.Kubernetes;
using Ublk.Csi.Protocol;
using Ublk.Uring;

namespace Ublk.Csi.Provisioning;

/// <summary>
/// Creates, grows and deletes volumes. A volume's ID is its name. Every call can be repeated.
/// </summary>
internal sealed class VolumeProvisioner(AdminClient daemon, CreateOptionsReader options, TimeProvider time)
{
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan s_cloneLimit = TimeSpan.FromSeconds(8);

    private readonly CallGate _gate = new();

    public static Volume Describe(VolumeView volume, VolumeContentSource? source = null) => new()
    {
        VolumeId = volume.Name, CapacityBytes = volume.SizeBytes, ContentSource = source,
        AccessibleTopology = { DriverNames.Anywhere() },
    };

    public Task<CreateVolumeResponse> CreateAsync(CreateVolumeRequest request, CancellationToken ended) =>
        CreateAsync(request, wanted => MakeAsync(wanted, request, ended), ended);

    /// <param name="make">Makes the volume and gives it its contents, if it does not exist yet.</param>
    public Task<CreateVolumeResponse> CreateAsync(
        CreateVolumeRequest request, Func<VolumeRequest, Task<VolumeView>> make, CancellationToken ended)
    {
        string name = DriverNames.Allowed(CsiErrors.Required(request.Name, "a name"));
        return _gate.RunAsync(name, async () =>
        {
            VolumeRequest wanted = RequestFor(name, request);
            VolumeView volume = await FindWholeAsync(name, ended) ?? await make(wanted);
            if (volume.Label(DriverNames.RequestLabel) != wanted.Labels![DriverNames.RequestLabel] ||
                volume.SizeBytes < wanted.SizeBytes ||
                (request.CapacityRange is { LimitBytes: > 0 } range && volume.SizeBytes > range.LimitBytes))
            {
                throw CsiErrors.Fail(
                    StatusCode.AlreadyExists, $"volume {name} exists, but was made for another request");
            }

            volume = await FilledAsync(volume, ended);
            await DeleteCloneSnapshotAsync(volume.Label(DriverNames.SourceLabel), name, ended);
            return new CreateVolumeResponse { Volume = Describe(volume, request.VolumeContentSource) };
        });
    }

    /// <summary>The request for a volume that a backup is to fill. Its settings are its class's.</summary>
    public static VolumeRequest RequestToRestore(VolumeRequest wanted, IClaimBackup backup)
    {
        string source = $"backup {backup.Id}";
        RequireSuitable(wanted, source, backup.SizeBytes, backup.Labels);
        string? content = backup.Labels.GetValueOrDefault(ClaimLabels.Content);
        if (content is not null && content != wanted.Labels![ClaimLabels.Content])
        {
            throw CsiErrors.Invalid(content == ClaimLabels.Block
                ? $"{source} needs a claim with volumeMode Block"
                : $"{source} needs a claim with volumeMode Filesystem, and a class with {content}");
        }

        bool isUnused = !backup.HasData && backup.Labels.ContainsKey(DriverNames.UnformattedLabel);
        wanted = With(wanted, DriverNames.UnformattedLabel, isUnused ? DriverNames.Untouched : null);
        return wanted with
        {
            Filling = source, BlockBytes = backup.BlockBytes,
            WasEncrypted = backup.WasEncrypted ? true : null,
        };
    }

    /// <summary>The volume of which this one is a clone; null if there is no such clone.</summary>
    public async Task<string?> SourceOfAsync(string name, CancellationToken ended) =>
        (await CsiErrors.FindAsync(ReadAsync(name, ended)))?.Label(DriverNames.SourceLabel);

    public Task<DeleteVolumeResponse> DeleteAsync(DeleteVolumeRequest request, CancellationToken ended) =>
        _gate.RunAsync(CsiErrors.Required(request.VolumeId, "a volume"), async () =>
        {
            string name = request.VolumeId;
            await CsiErrors.IfExistsAsync(async () =>
            {
                // The first read goes through the leader, so the list after it is as new.
                VolumeView volume = await ReadAsync(CsiErrors.VolumeOf(name), ended);
                GuardDeletion(volume, (await daemon.CallAsync(SnapshotApi.Snapshots, ended)).Snapshots);
                await daemon.CallAsync(VolumeApi.DeleteVolume.For(name), ended);
            });

            // It is left if the clone was given up half way.
            SnapshotsView all = await daemon.CallAsync(SnapshotApi.Snapshots, ended);
            await DeleteCloneSnapshotAsync(
                all.Snapshots.FirstOrDefault(one => one.Name == CloneSnapshotOf(name))?.Volume, name, ended);
            return new DeleteVolumeResponse();
        });

    public Task<ControllerExpandVolumeResponse> ExpandAsync(
        ControllerExpandVolumeRequest request, CancellationToken ended) =>
        _gate.RunAsync(CsiErrors.Required(request.VolumeId, "a volume"), async () =>
        {
            CapacityRange range = CsiErrors.Required(request.CapacityRange, "a size");
            VolumeView volume = await daemon.VolumeAsync(request.VolumeId, ended);
            long size = range.RequiredBytes == 0
                ? volume.SizeBytes : VolumeClass.SizeIn(range, volume.SizeBytes);
            if (size > volume.SizeBytes || volume.IsChanging)
            {
                volume = await daemon.CallAsync(VolumeApi.ResizeVolume.For(volume.Name), new(size), ended);
            }

            return new ControllerExpandVolumeResponse
            {
                CapacityBytes = volume.SizeBytes, NodeExpansionRequired = true,
            };
        });

    public async Task<GetCapacityResponse> CapacityAsync(
        GetCapacityRequest request, CancellationToken ended) =>
        VolumeClass.Of(request.Parameters, options)
            .CapacityIn(await daemon.CallAsync(ClusterApi.Status, ended));

    private static string CloneSnapshotOf(string clone) => $"clone-{DriverNames.DigestOf(clone)}";

    private static void GuardDeletion(VolumeView volume, IEnumerable<SnapshotView> snapshots)
    {
        string kept = string.Join(
            ", ", from one in snapshots where one.Volume == volume.Name && !one.IsScheduled select one.Name);
        string? problem = ObstacleToDeletion(volume, kept);
        if (problem is not null)
        {
            throw CsiErrors.Fail(
                StatusCode.FailedPrecondition, $"volume {volume.Name} stays, because {problem}");
        }
    }

    private static string? ObstacleToDeletion(VolumeView volume, string kept)
    {
        if (volume.Label(DriverNames.RequestLabel) is null)
        {
            return $"the driver has not made it; to delete it: qublk volume delete {volume.Name}";
        }

        if (kept != "")
        {
            return $"its snapshots would go with it; it is deleted after the last of them: {kept}";
        }

        if (volume.Attachment is { Requested.Ublk: true } on)
        {
            return $"node {on.Node} has not unmounted it yet";
        }

        return null;
    }

    private static void RequireSuitable(
        VolumeRequest wanted, string source, long sizeBytes, IReadOnlyDictionary<string, string>? labels)
    {
        const string Encryption = DriverNames.EncryptionLabel;
        if (labels?.GetValueOrDefault(Encryption) != wanted.Labels!.GetValueOrDefault(Encryption))
        {
            throw CsiErrors.Invalid($"a copy of {source} needs a class with the same encryption");
        }

        // A quota counts what a claim asks for, and not what it gets.
        if (wanted.Labels!.ContainsKey(ClaimLabels.Name) && wanted.SizeBytes < sizeBytes)
        {
            throw CsiErrors.Fail(StatusCode.OutOfRange,
                $"a copy of {source} needs a claim that asks for at least {Quantity.Of(sizeBytes)}");
        }
    }

    private static VolumeRequest With(VolumeRequest request, string label, string? value) =>
        value is null ? request : request with
        {
            Labels = new Dictionary<string, string>(
                request.Labels?.AsEnumerable() ?? [], StringComparer.Ordinal) { [label] = value },
        };

    private VolumeRequest RequestFor(string name, CreateVolumeRequest request)
    {
        _ = CsiErrors.Required(request.VolumeCapabilities.FirstOrDefault(), "a capability");
        VolumeUse[] uses = [.. request.VolumeCapabilities.Select(VolumeUse.Of)];
        var kind = VolumeClass.Of(request.Parameters, options);
        if (uses.Any(use => use.IsShared) && !kind.AllowsSharing)
        {
            throw CsiErrors.Invalid("ReadWriteMany is for the live migration of a virtual machine, and " +
                "needs a class with the parameter shared: \"true\"; else ask for ReadWriteOnce");
        }

        TopologyRequirement where = request.AccessibilityRequirements ?? new();
        VolumeRequest wanted = kind.Template with
        {
            Name = name,
            SizeBytes = VolumeClass.SizeIn(request.CapacityRange ?? new(), uses.Max(kind.LeastBytesFor)),
            PreferredNode = where.Preferred.Concat(where.Requisite)
                .Select(one => one.Segments.GetValueOrDefault(DriverNames.NodeKey)).FirstOrDefault(),
        };
        VolumeContentSource? source = request.VolumeContentSource;
        string digest = DriverNames.DigestOf(string.Join('\n', request.Parameters
            .Where(one => !VolumeClass.IsForCaller(one.Key)).Select(one => $"{one.Key}={one.Value}")
            .Order(StringComparer.Ordinal)
            .Append($"{source?.Snapshot?.SnapshotId}{source?.Volume?.VolumeId}")));
        wanted = With(wanted, DriverNames.EncryptionLabel, kind.IsEncrypted ? DriverNames.Luks : null);
        if (request.Parameters.TryGetValue(VolumeClass.ClaimName, out string? claim) &&
            request.Parameters.TryGetValue(VolumeClass.ClaimNamespace, out string? space))
        {
            wanted = With(With(wanted, ClaimLabels.Name, claim), ClaimLabels.Namespace, space);
            wanted = With(wanted, ClaimLabels.Content, uses[0].Filesystem ?? ClaimLabels.Block);
        }

        return With(wanted, DriverNames.RequestLabel, digest);
    }

    // Deletes what a daemon or a controller has left unfinished, and what was thus never handed out.
    private async Task<VolumeView?> FindWholeAsync(string name, CancellationToken ended)
    {
        VolumeView? found = await CsiErrors.FindAsync(ReadAsync(name, ended));
        if (found?.Label(DriverNames.RequestLabel) is null)
        {
            return found;
        }

        switch (found)
        {
            case { Standing: not VolumeStanding.Ready }:
                await daemon.CallAsync(VolumeApi.DeleteVolume.For(name), ended);
                return null;
            case { Filling: not null, Restore: null }:
                await daemon.CallAsync(DataApi.AbandonFill.For(name, found.Id), ended);
                return null;
            default:
                return found;
        }
    }

    private async Task<VolumeView> MakeAsync(
        VolumeRequest wanted, CreateVolumeRequest request, CancellationToken ended)
    {
        wanted = request.VolumeContentSource is null
            ? With(wanted, DriverNames.UnformattedLabel, DriverNames.Untouched)
            : await CloneAsync(wanted, request, ended);
        return await daemon.CallAsync(VolumeApi.CreateVolume, wanted, ended);
    }

    private async Task<VolumeRequest> CloneAsync(
        VolumeRequest wanted, CreateVolumeRequest request, CancellationToken ended)
    {
        const string Unformatted = DriverNames.UnformattedLabel;
        VolumeContentSource source = request.VolumeContentSource;
        (string volume, string name) = source.Snapshot is { } given
            ? SnapshotProvisioner.Parse(given.SnapshotId)
            : (source.Volume?.VolumeId ?? "", CloneSnapshotOf(wanted.Name));
        VolumeView original = await daemon.VolumeAsync(volume, ended);
        SnapshotView? snapshot = source.Snapshot is null ? null
            : await daemon.CallAsync(SnapshotApi.Snapshot.For(volume, name), ended);
        long sizeBytes = snapshot?.SizeBytes ?? original.SizeBytes;
        RequireSuitable(wanted, $"volume {volume}", sizeBytes, original.Labels);
        snapshot ??= await SnapshotProvisioner.TakeAsync(daemon, volume, name, ended);
        wanted = With(wanted, DriverNames.SourceLabel, source.Snapshot is null ? volume : null);
        bool isFormatted = original.Label(Unformatted) is null;
        wanted = With(wanted, Unformatted, isFormatted ? null : DriverNames.Untouched);
        var range = new CapacityRange
        {
            RequiredBytes = wanted.SizeBytes, LimitBytes = request.CapacityRange?.LimitBytes ?? 0,
        };
        return wanted with
        {
            From = $"{volume}@{name}", BlockBytes = original.BlockBytes,
            SizeBytes = VolumeClass.SizeIn(range, snapshot.SizeBytes),
        };
    }

    // Without reflinks, a job copies a clone's data.
    private async Task<VolumeView> FilledAsync(VolumeView volume, CancellationToken ended)
    {
        VolumeView now = volume.Restore is null ? volume : await Polling.AskAsync(
            () => daemon.VolumeAsync(volume.Name, ended), one => one.Restore is { Problem: null }, s_pause,
            s_cloneLimit, time, ended);
        return now.Restore is not { } restore ? now
            : throw CsiErrors.Fail(StatusCode.Aborted, restore.Problem ??
                $"volume {volume.Name} is still getting the contents of snapshot {restore.Snapshot}");
    }

    private Task DeleteCloneSnapshotAsync(string? source, string clone, CancellationToken ended)
    {
        if (source is null)
        {
            return Task.CompletedTask;
        }

        return CsiErrors.IfExistsAsync(
            () => daemon.CallAsync(SnapshotApi.DeleteSnapshot.For(source, CloneSnapshotOf(clone)), ended));
    }

    // A change of no label asks the metadata leader, whereas a plain read may be answered from an old copy.
    private Task<VolumeView> ReadAsync(string name, CancellationToken ended) => daemon.CallAsync(
        VolumeApi.LabelVolume.For(name),
        new LabelChange { Labels = ReadOnlyDictionary<string, string>.Empty }, ended);
}
