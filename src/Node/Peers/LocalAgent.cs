using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Frontend.Ublk;
using Ublk.Node.Disks;
using Ublk.Node.Volumes;
using Ublk.Replication.Snapshots;
using Ublk.Wire.Ids;

namespace Ublk.Node.Peers;

/// <summary>Carries out the cluster's requests on this node.</summary>
internal sealed class LocalAgent : INodeAgent
{
    private readonly NodeDirectory _directory;
    private readonly IClusterMetadata _metadata;
    private readonly NodeReplicas _replicas;
    private readonly NodeVolumes _volumes;
    private readonly NodeCredentials _credentials;
    private readonly SynchronizedController _control;
    private NewKey? _newKey;

    /// <summary>Puts a node's parts together.</summary>
    public LocalAgent(
        NodeDirectory directory, IClusterMetadata metadata, NodeReplicas replicas, NodeVolumes volumes,
        NodeCredentials credentials, SynchronizedController control)
    {
        _directory = directory;
        _metadata = metadata;
        _replicas = replicas;
        _volumes = volumes;
        _credentials = credentials;
        _control = control;
    }

    /// <summary>Knows of another daemon with this node's identity.</summary>
    public required DuplicateGuard Guard { get; init; }

    public required ILocalSnapshots Snapshots { get; init; }

    /// <summary>The progress of the recorded jobs that this node carries out, by job.</summary>
    public ConcurrentDictionary<ulong, JobProgressReport> Jobs { get; } = [];

    // On another thread, so that a hung data directory blocks only this request.
    public Task<NodeReport> ReportAsync(CancellationToken cancellationToken, ReportScope? only = null) =>
        Task.Run(() => ReportAsync(only), cancellationToken);

    private async Task<NodeReport> ReportAsync(ReportScope? only)
    {
        StorageReport storage = await _replicas.ReportAsync(_metadata.State, only);
        IReadOnlyList<DiskView> disks = storage.Disks;
        IReadOnlyDictionary<ReplicaName, long> snapshots = Snapshots.OwnBytes();
        return new NodeReport
        {
            Node = _directory.Identity!.Node,
            Version = ProgramVersion.Text,
            Level = ClusterRules.Level,
            FreeBytes = disks.Sum(disk => disk.FreeBytes),
            PromisedBytes = disks.Sum(disk => disk.PromisedBytes),
            TotalBytes = disks.Sum(disk => disk.TotalBytes),
            CertificateExpiresAt = _credentials.Life.EndsAt,
            CertificateProblem = _credentials.Problem,
            Disk = _directory.DiskFindings,
            Disks = disks,
            DiskProblem = disks is [var first, ..] && disks.All(one => one.Problem is not null)
                ? first.Problem : null,
            Duplicate = Guard.Met,
            HasDevices = _volumes.HasDevices,
            Orphans = [.. storage.Orphans.Keys.Order(StringComparer.Ordinal)],
            OrphanBytes = storage.Orphans.Values.Sum(),
            MaxReplicas = NodeReplicas.Limit,
            DecidesRemovals = true,
            Jobs = [.. Jobs.Values],
            Replicas = [.. storage.Replicas.Select(status =>
                snapshots.TryGetValue(status.Name, out long bytes)
                    ? status with { SnapshotBytes = bytes } : status)],
            Attachments = await _volumes.ReportAsync(),
            Lost = _volumes.Lost,
            Control = _control.Notes,
            ScheduleSpaceBytes =
                disks.ToDictionary(disk => disk.Name, Snapshots.ScheduleSpaceOf, StringComparer.Ordinal),
        };
    }

    public async Task MakeReplicaAsync(PeerReplicaRequest request, CancellationToken cancellationToken)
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

        NodeDisk disk = _replicas.Disks.Find(replica.Disk) ??
            throw new CommandException(ExitCode.NotFound, $"disk {replica.Disk} was removed meanwhile");
        try
        {
            await TellingAsync(async () =>
            {
                await using SavedImage? original = request.CloneOf is not { } snapshot ? null
                    : await Task.Run(() => Snapshots.OpenSoundAsync(snapshot, disk), cancellationToken);
                await _replicas.MakeAsync(request, disk, original);
            });
        }
        catch (CommandException failure)
        {
            // The next report has the disk's problem, so the next placement avoids this disk.
            await Task.Run(() => disk.Check(isDoubted: true), cancellationToken);
            bool isDisk = disk.Health.Problem is not null;
            throw new CommandException(isDisk ? ExitCode.Failure : failure.Code,
                $"node {_directory.Identity!.Name} cannot create replica {request.Name.Replica} of volume " +
                $"{volume.Name}: {failure.Message}") { Reason = failure.Reason };
        }
    }

    public Task MakeRoomAsync(PeerSpaceRequest request, CancellationToken cancellationToken) =>
        TellingAsync(() => _replicas.MakeRoomAsync(request));

    public async Task<AttachmentReport> AttachAsync(
        PeerAttachRequest request, CancellationToken cancellationToken)
    {
        AttachmentReport? report = null;
        await TellingAsync(async () => report = await _volumes.AttachAsync(request, cancellationToken));
        return report!;
    }

    public async Task DetachAsync(PeerDetachRequest request, CancellationToken cancellationToken)
    {
        try
        {
            await TellingAsync(() => _volumes.DetachAsync(request));
        }
        catch (UblkException busy) when (busy.Error == UblkError.Busy)
        {
            // The frontend's exception has no member for its advice.
            throw CommandException.FromMessage(
                ExitCode.Busy, $"{busy.Message}: its users then get I/O errors", advice: null);
        }
    }

    public Task ScrubAsync(PeerScrubRequest request, CancellationToken cancellationToken)
    {
        _volumes.Scrub(request);
        return Task.CompletedTask;
    }

    public Task<PeerRenewResponse> RenewAsync(PeerRenewRequest request, CancellationToken cancellationToken)
    {
        if (request.Certificate is null)
        {
            _newKey = NodeCredentials.MakeKey(new NodeId(_directory.Identity!.Node));
            return Task.FromResult(new PeerRenewResponse(_newKey.Request) { Shown = _credentials.Key });
        }

        NewKey made = _newKey ?? throw new CommandException(
            ExitCode.Busy, "no key was made on this node", "begin again: qublk node rotate");
        if (_credentials.ClockProblemOf(request.Certificate) is { } problem)
        {
            throw new CommandException(ExitCode.Failure, $"the node keeps its key: {problem}");
        }

        _credentials.Rotate(made, request.Certificate);
        _newKey = null;
        return Task.FromResult(new PeerRenewResponse(null));
    }

    private async Task<(VolumeRecord Volume, ReplicaRecord Replica)> FindAsync(
        ReplicaName name, CancellationToken cancellationToken)
    {
        ClusterState state = await _metadata.ReadAsync(cancellationToken);
        VolumeRecord? volume = state.Volumes.FirstOrDefault(volume => volume.Id == name.Volume);
        return volume?.Replicas.FirstOrDefault(replica => replica.Id == name.Replica &&
            replica.Node == _directory.Identity!.Node) is { } replica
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
            throw new CommandException(code, failure.Message) { Reason = Reasons.Of(failure) };
        }

        static ExitCode? Unexpected(Exception failure) =>
            failure is InvalidOperationException ? ExitCode.Busy : null;
    }
}
