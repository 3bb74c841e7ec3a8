using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using Ublk.Wire;

namespace Ublk.Node.Volumes;

/// <summary>A node's disks and what lies on them.</summary>
/// <param name="Replicas">All that are served or should be.</param>
/// <param name="Orphans">The images that the metadata does not list, with the space that they take.</param>
internal sealed record StorageReport(
    IReadOnlyList<DiskView> Disks, IReadOnlyList<ReplicaStatus> Replicas,
    IReadOnlyDictionary<string, long> Orphans);

/// <content>Tells of the replicas and their disks, and never waits for an added disk that hangs.</content>
internal sealed partial class NodeReplicas
{
    /// <inheritdoc cref="Heartbeat.Reopenings"/>
    public int Reopenings => _loops.Reopenings;

    /// <summary>The status of a replica. On its loop.</summary>
    public static ReplicaStatus ReportOf(ReplicaName name, ServedReplica served)
    {
        string? other = served.Identity is { } found &&
            (found.Volume != VolumeOf(name) || found.Replica.Value != name.Replica)
                ? $"it is replica {found.Replica} of volume {found.Volume}" : null;
        bool isOpen = served.IsOpen && other is null;
        return new ReplicaStatus
        {
            Name = name,
            Image = served.Image,
            IsOpen = isOpen,
            Problem = isOpen ? null : other ?? served.Problem ?? "it is being opened",
            Fault = other is null ? served.Fault : ReplicaFault.WrongReplica,
            Damage = served.Damage,
            HasAllChecksums = served.HasAllChecksums,
            MissingRegions = served.MissingRegions,
            IsVoided = served.IsVoided,
            IsInDoubt = served.IsInDoubt ? true : null,
            Configuration = served.Configuration,
            Epoch = served.Position?.Epoch,
            Applied = served.Position?.Sequence,
        };
    }

    /// <summary>Whether a replica is open, and misses nothing.</summary>
    public async Task<bool> IsWholeAsync(ReplicaName name) => FindServed(name) is var (seat, replica, _) &&
        await seat.Home.Loop.InvokeAsync(() => replica is { IsOpen: true, MissingRegions: 0 });

    /// <summary>What reads have found in the replicas since they were opened.</summary>
    public Task<Dictionary<ReplicaName, string>> DamageAsync() => AskEachAsync(replica => replica.Damage);

    public async Task<ReplicaName[]> UnfilledAsync() =>
        [.. (await AskEachAsync(replica => replica.HasAllChecksums == false ? replica : null)).Keys];

    /// <summary>The counters of the replicas that are served.</summary>
    public IReadOnlyList<ReplicaCounters> CountersIn(ClusterState state) =>
    [
        .. state.Volumes.SelectMany(volume => volume.Replicas.Select(
            replica => Find(new ReplicaName(volume.Id, replica.Id)) is { } served
                ? MeterReadings.Of(volume.Name, replica.Id, served.Meter) : null)).OfType<ReplicaCounters>(),
    ];

    private async Task<Dictionary<ReplicaName, T>> AskEachAsync<T>(Func<ServedReplica, T?> ask)
        where T : class =>
        (await Task.WhenAll(ServedOf(only: null).GroupBy(pair => pair.Value.Seat.Home).Select(
            group => group.Key.Loop.InvokeAsync(() => group
                .Select(pair => (pair.Key, Answer: ask(pair.Value.Replica)))
                .Where(one => one.Answer is not null).ToArray()))))
        .SelectMany(each => each).ToDictionary(one => one.Key, one => one.Answer!);

    // A drill damages its own volume on purpose. Damage that was known before is found again at each opening.
    private void NoteCorruptions(ClusterState before)
    {
        foreach ((ReplicaName name, Served served) in ServedOf(only: null))
        {
            if (served.Replica.Meter.TakeCorruption() &&
                !DrillVolume.Is(_metadata.State.VolumeWithId(name.Volume)) &&
                before.VolumeWithId(name.Volume)?.DamageOf(name.Replica) is null)
            {
                Background.Start("record of a disk's corruption", Task.Run(
                    () => DiskCorruptions.Add(served.Disk.Folder, _time.GetUtcNow())));
            }
        }
    }

    public async Task<StorageReport> ReportAsync(ClusterState state, ReportScope? only = null)
    {
        IReadOnlyList<NodeDisk> disks = Disks.All;
        var surveys = disks.Zip(await Task.WhenAll(disks.Select(disk => disk.SurveyAsync(only is not null))))
            .ToDictionary();

        Dictionary<ReplicaName, NodeDisk> listed = [];
        foreach ((VolumeRecord volume, ReplicaRecord replica) in
            OwnIn(state.Volumes.Where(volume => only is null || volume.Id == only.Volume)))
        {
            if (volume.Standing != VolumeStanding.Creating &&
                disks.FirstOrDefault(one => one.Name == replica.Disk) is { } disk)
            {
                listed[new ReplicaName(volume.Id, replica.Id)] = disk;
            }
        }

        Dictionary<ReplicaName, Served> served = ServedOf(only);
        ReplicaStatus[][] open = await Task.WhenAll(served.GroupBy(pair => pair.Value.Seat.Home).Select(
            group => group.Key.Loop.InvokeAsync(
                () => group.Select(pair => ReportOf(pair.Key, pair.Value.Replica)).ToArray())));
        DiskSurvey SurveyOf(NodeDisk disk) => surveys.GetValueOrDefault(disk, DiskSurvey.Empty);
        ReplicaStatus On(NodeDisk disk, ReplicaStatus status) => WithDisk(status, disk, SurveyOf(disk));
        var known = listed.Select(pair => ImageOn(pair.Value, pair.Key)).ToHashSet(StringComparer.Ordinal);
        return new StorageReport(
            [.. disks.Select(disk => ViewOf(disk, surveys[disk], state))],
            [
                .. open.SelectMany(each => each).Select(status => On(served[status.Name].Disk, status)),
                .. listed.Where(pair => !served.ContainsKey(pair.Key))
                    .Select(pair => On(pair.Value, Unserved(pair.Key, pair.Value, SurveyOf(pair.Value)))),
            ],
            surveys.Values.Where(_ => only is null).SelectMany(survey => survey.AllocatedBytes)
                .Where(image => !known.Contains(image.Key)).ToDictionary(StringComparer.Ordinal));
    }

    private static ReplicaStatus Unserved(ReplicaName name, NodeDisk disk, DiskSurvey survey)
    {
        string image = ImageOn(disk, name);
        bool isThere = survey.Files.Contains(ReplicaFormat.MetadataPath(image));
        return new ReplicaStatus
        {
            Name = name, Image = image, IsOpen = false,
            Problem = isThere ? "it is about to be opened" : $"{image} is missing",
            Fault = isThere ? ReplicaFault.None : ReplicaFault.FileMissing,
        };
    }

    // An idle replica has not noticed yet that its disk has failed.
    private static ReplicaStatus WithDisk(ReplicaStatus status, NodeDisk disk, DiskSurvey survey)
    {
        if (disk.Health is { State: DiskState.Missing or DiskState.Failing } health)
        {
            return status with
            {
                IsOpen = false, Problem = health.Problem, Epoch = null, Applied = null,
                Fault = health.State == DiskState.Missing
                    ? ReplicaFault.FileMissing : ReplicaFault.DiskFailed,
            };
        }

        if (!survey.AllocatedBytes.TryGetValue(status.Image, out long bytes))
        {
            return status;
        }

        return status with
        {
            AllocatedBytes = bytes, WrittenAt = survey.WrittenAt[status.Image],
            Extents = survey.Extents[status.Image], CopiesFully = disk.LacksReflinks,
        };
    }

    private DiskView ViewOf(NodeDisk disk, DiskSurvey survey, ClusterState state)
    {
        DiskHealth health = disk.Health;
        long promisedBytes = _room.Read(state, disk, survey).PromisedBytes;
        DiskRecord? record = (state.Node(_directory.Identity!.Node)?.Disks ?? DiskRecord.Usual)
            .FirstOrDefault(one => one.Name == disk.Name);

        // The data directory's device is the host's business. A problem keeps new replicas away.
        DiskFileFault? fault = record?.Path is null ? null : survey.FileFault;
        string? deletion = fault is not { IsDeleted: true } ? null
            : $"its file {fault.File} was deleted or replaced, so a reboot loses its data; drain it now";
        return new DiskView
        {
            Node = _directory.Identity!.Name,
            Name = disk.Name,
            Path = Path.GetDirectoryName(disk.Folder),
            State = health.State,
            Problem = health.Problem ?? deletion ?? DiskCorruptions.ProblemOf(survey, _time.GetUtcNow()),
            FileFault = fault,
            IsEncrypted = survey.IsEncrypted,
            FreeBytes = survey.FreeBytes,
            TotalBytes = survey.TotalBytes,
            KeptFreeBytes = disk.KeptFreeOf(survey.TotalBytes) is > 0 and var kept ? kept : null,
            PromisedBytes = promisedBytes,
            ReflinkAdvice = record is null ? null : disk.Reflinks?.AdviceFor(
                record, survey.FreeBytes - promisedBytes - disk.KeptFreeOf(survey.TotalBytes),
                survey.AllocatedBytes.Values.Sum() + promisedBytes),
        };
    }
}
