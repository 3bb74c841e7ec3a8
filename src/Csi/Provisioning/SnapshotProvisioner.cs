using Google.Protobuf.WellKnownTypes;
using Grpc.Core;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi.Protocol;

namespace Ublk.Csi.Provisioning;

/// <summary>Takes, lists and deletes snapshots. A snapshot's ID is VOLUME@NAME.</summary>
internal sealed class SnapshotProvisioner(AdminClient daemon)
{
    private readonly CallGate _gate = new();

    public static (string Volume, string Name) Parse(string id) =>
        CsiErrors.Required(id, "a snapshot").Split('@') is [var volume, var name] &&
        (ClusterRules.ProblemOfName(volume) ?? ClusterRules.ProblemOfSnapshotName(name)) is null
            ? (volume, name) : throw CsiErrors.Fail(StatusCode.NotFound, $"there is no snapshot {id}");

    /// <summary>Takes a snapshot, unless the volume has one of that name.</summary>
    public static async Task<SnapshotView> TakeAsync(
        AdminClient daemon, string volume, string name, CancellationToken ended)
    {
        var request = new SnapshotRequest { Volumes = [volume], Name = name };
        return await CsiErrors.FindAsync(daemon.CallAsync(SnapshotApi.Snapshot.For(volume, name), ended)) ??
            (await daemon.CallAsync(SnapshotApi.CreateSnapshot, request, ended))[0];
    }

    public Task<CreateSnapshotResponse> CreateAsync(CreateSnapshotRequest request, CancellationToken ended) =>
        _gate.RunAsync(CsiErrors.Required(request.Name, "a name"), async () =>
        {
            string volume = CsiErrors.VolumeOf(request.SourceVolumeId);
            string name = DriverNames.Allowed(request.Name);
            if (request.Parameters.Keys.FirstOrDefault(key => !VolumeClass.IsForCaller(key)) is { } unknown)
            {
                throw CsiErrors.Invalid($"a class of snapshots has no parameters; remove '{unknown}'");
            }

            SnapshotsView all = await daemon.CallAsync(SnapshotApi.Snapshots, ended);
            if (all.Snapshots.FirstOrDefault(one => one.Name == name && one.Volume != volume) is { } other)
            {
                throw CsiErrors.Fail(StatusCode.AlreadyExists, $"snapshot {other.Volume}@{name} exists");
            }

            SnapshotView taken = await TakeAsync(daemon, volume, name, ended);
            return new CreateSnapshotResponse { Snapshot = Describe(taken) };
        });

    public async Task<DeleteSnapshotResponse> DeleteAsync(
        DeleteSnapshotRequest request, CancellationToken ended)
    {
        await CsiErrors.IfExistsAsync(() =>
        {
            (string volume, string name) = Parse(request.SnapshotId);
            return daemon.CallAsync(SnapshotApi.DeleteSnapshot.For(volume, name), ended);
        });
        return new DeleteSnapshotResponse();
    }

    public async Task<IEnumerable<Snapshot>> ListAsync(CancellationToken ended) =>
        (await daemon.CallAsync(SnapshotApi.Snapshots, ended)).Snapshots.Select(Describe);

    private static Snapshot Describe(SnapshotView snapshot) => new()
    {
        SnapshotId = $"{snapshot.Volume}@{snapshot.Name}", SourceVolumeId = snapshot.Volume,
        SizeBytes = snapshot.SizeBytes, CreationTime = Timestamp.FromDateTimeOffset(snapshot.TakenAt),
        ReadyToUse = snapshot.State != SnapshotState.Lost,
    };
}
