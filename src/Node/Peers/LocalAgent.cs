using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Frontend.Ublk;
using Ublk.Node.Disks;
using Ublk.Node.Volumes;
using Ublk.Replication.Snapshots;
using Ublk.Uring;
using Ublk.Wire.Ids;

namespace Ublk.Node.Peers;

/// <summary>Carries out the cluster's requests on this node.</summary>
internal sealed class LocalAgent(
    NodeDirectory directory, INodeMetadata metadata, NodeReplicas replicas, NodeVolumes volumes,
    NodeCredentials credentials, SynchronizedController control)
{
    private readonly Lock _rotating = new();
    private NewKey? _newKey;

    /// <summary>Knows of another daemon with this node's identity.</summary>
    public required DuplicateGuard Guard { get; init; }

    public required ILocalSnapshots Snapshots { get; init; }

    public NodeWork Work { get; } = new();

    public void Map(RpcRoutes routes)
    {
        // On another thread, so that a hung data directory blocks only this request.
        routes.Map(NodeRpcs.Report, (only, ended) => Task.Run(() => ReportAsync(only), ended));
        routes.Map(NodeRpcs.MakeReplica, MakeReplicaAsync);
        routes.MapOrder(NodeRpcs.MakeSpace, request => TellingAsync(() => replicas.MakeRoomAsync(request)));
        routes.Map(NodeRpcs.Attach, AttachAsync);
        routes.MapOrder(NodeRpcs.Detach, DetachAsync);
        routes.MapOrder(NodeRpcs.Scrub, ScrubAsync);
        routes.MapOrder(NodeRpcs.StopScrub, request =>
        {
            Array.Find(volumes.All, one => one.Name == request.Volume)?.Scrubber.Stop();
            return Task.CompletedTask;
        });
        routes.MapOrder(
            NodeRpcs.TryDisks, _ => Task.WhenAll(replicas.Disks.All.Select(one => one.TryAsync())));
        routes.Map(NodeRpcs.Renew, RenewAsync);
        routes.Map(NodeRpcs.Trust, (_, _) => Task.FromResult(credentials.Report()));
    }

    private async Task<NodeReport> ReportAsync(ReportScope? only)
    {
        StorageReport storage = await replicas.ReportAsync(metadata.State, only);
        IReadOnlyList<DiskView> disks = storage.Disks;
        IReadOnlyDictionary<ReplicaName, long> snapshots = Snapshots.OwnBytes();
        return Work.AddTo(new NodeReport
        {
            Node = directory.Identity!.Node,
            Version = ProgramVersion.Text,
            Level = ClusterRules.Level,
            FreeBytes = disks.Sum(disk => disk.FreeBytes),
            PromisedBytes = disks.Sum(disk => disk.PromisedBytes),
            TotalBytes = disks.Sum(disk => disk.TotalBytes),
            CertificateExpiresAt = credentials.Life.EndsAt,
            CertificateProblem = credentials.Problem,
            LogProblem = metadata.LogProblem(directory.Root),
            Log = metadata.Progress,
            SlowSyncMs = (int?)metadata.SlowSync?.TotalMilliseconds,
            Disk = directory.DiskFindings,
            Disks = disks,
            DiskProblem = disks is [var first, ..] && disks.All(one => one.Problem is not null)
                ? first.Problem : null,
            Duplicate = Guard.Met,
            HasDevices = volumes.HasDevices,
            Cuts = Snapshots.CutVolumes(),
            NvmePaths = volumes.Nvme.Report(only),
            Orphans = [.. storage.Orphans.Keys.Order(StringComparer.Ordinal)],
            OrphanBytes = storage.Orphans.Values.Sum(),
            MaxReplicas = NodeReplicas.Limit,
            Replicas = [.. storage.Replicas.Select(status =>
                snapshots.TryGetValue(status.Name, out long bytes)
                    ? status with { SnapshotBytes = bytes } : status)],
            Attachments = await volumes.ReportAsync(only),
            Lost = volumes.Lost,
            Control = control.Notes,
            BrokenLinks = control.BrokenLinks,
            Laggards = control.Laggards,
            ScheduleSpaceBytes =
                disks.ToDictionary(disk => disk.Name, Snapshots.ScheduleSpaceOf, StringComparer.Ordinal),
        });
    }

    private async Task<Nothing> MakeReplicaAsync(
        PeerReplicaRequest request, CancellationToken cancellationToken)
    {
        (VolumeRecord volume, ReplicaRecord replica) = await FindAsync(request.Name, cancellationToken);
        bool decides = volume.IsWanted(request.Name.Replica);

        // A recreated voting replica would claim data that it has lost.
        if (request.IsFirst ? volume.Standing != VolumeStanding.Creating : decides)
        {
            throw new CommandException(ExitCode.Busy,
                $"{request.Name} already votes",
                $"replace it: qublk volume replace-replica {volume.Name} {request.Name.Replica}");
        }

        NodeDisk disk = replicas.Disks.Find(replica.Disk) ??
            throw new CommandException(ExitCode.NotFound, $"disk {replica.Disk} was removed meanwhile");
        try
        {
            await TellingAsync(async () =>
            {
                await using SavedImage? original = request.CloneOf is not { } snapshot ? null
                    : await Task.Run(() => Snapshots.OpenSoundAsync(snapshot, disk), cancellationToken);
                await replicas.MakeAsync(request, disk, original);
            });
            return Nothing.Value;
        }
        catch (CommandException failure)
        {
            // The next report has the disk's problem, so the next placement avoids this disk.
            await Task.Run(() => disk.Check(isDoubted: true, waits: true), cancellationToken);
            bool isDisk = disk.Health.Problem is not null;
            throw new CommandException(isDisk ? ExitCode.Failure : failure.Code,
                $"node {directory.Identity!.Name} cannot create replica {request.Name.Replica} of volume " +
                $"{volume.Name}: {failure.Message}") { Reason = failure.Reason };
        }
    }

    private async Task<AttachmentReport> AttachAsync(
        PeerAttachRequest request, CancellationToken cancellationToken)
    {
        AttachmentReport? report = null;
        await TellingAsync(async () => report = await volumes.AttachAsync(request, cancellationToken));
        return report!;
    }

    private async Task DetachAsync(PeerDetachRequest request)
    {
        try
        {
            await TellingAsync(() => volumes.DetachAsync(request));
        }
        catch (UblkException busy) when (busy.Error == UblkError.Busy)
        {
            // The frontend's exception has no member for its advice.
            throw CommandException.FromMessage(
                ExitCode.Busy, $"{busy.Message}: its users then get I/O errors", advice: null);
        }
    }

    private Task ScrubAsync(PeerScrubRequest request)
    {
        volumes.Scrub(request);
        return Task.CompletedTask;
    }

    // A new key displaces the one before it, so the key that a reply names as shown stays so until its own.
    private Task<PeerRenewResponse> RenewAsync(PeerRenewRequest request, CancellationToken cancellationToken)
    {
        using Lock.Scope held = _rotating.EnterScope();
        if (request.Certificate is null)
        {
            _newKey = NodeCredentials.MakeKey(new NodeId(directory.Identity!.Node));
            return Task.FromResult(new PeerRenewResponse(_newKey.Request) { Shown = credentials.Key });
        }

        NewKey made = _newKey ?? throw new CommandException(
            ExitCode.Busy, "no key was made on this node", "begin again: qublk node rotate");
        if (credentials.ClockProblemOf(request.Certificate) is { } problem)
        {
            throw new CommandException(ExitCode.Failure, $"the node keeps its key: {problem}");
        }

        credentials.Rotate(made, request.Certificate);
        _newKey = null;
        return Task.FromResult(new PeerRenewResponse(null));
    }

    private async Task<(VolumeRecord Volume, ReplicaRecord Replica)> FindAsync(
        ReplicaName name, CancellationToken cancellationToken)
    {
        ClusterState state = await metadata.ReadAsync(cancellationToken);
        VolumeRecord? volume = state.Volumes.FirstOrDefault(volume => volume.Id == name.Volume);
        return volume?.Replicas.FirstOrDefault(replica => replica.Id == name.Replica &&
            replica.Node == directory.Identity!.Node) is { } replica
            ? (volume, replica)
            : throw new CommandException(ExitCode.NotFound, $"{name} does not belong to this node");
    }

    // Converts a failure to a message and exit code for the requester.
    private static async Task TellingAsync(Func<Task> work)
    {
        try
        {
            await work();
        }
        catch (Exception failure) when (
            failure is not (CommandException or MetadataException or UblkException) &&
            (ExitCodes.Of(failure) ?? Unexpected(failure)) is { } code)
        {
            throw new CommandException(code, ResourceShortage.Explain(failure))
            {
                Reason = Reasons.Of(failure),
            };
        }

        static ExitCode? Unexpected(Exception failure) => failure switch
        {
            _ when ResourceShortage.Of(failure) is not null => ExitCode.Failure,
            InvalidOperationException => ExitCode.Busy,
            _ => null,
        };
    }
}
