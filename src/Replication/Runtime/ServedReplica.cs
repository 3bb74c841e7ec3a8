using Ublk.Replication.Meters;
using Ublk.Replication.Pacing;
using Ublk.Replication.Runtime.Relaying;
using Ublk.Replication.Snapshots;
using Ublk.Replication.Store;
using Ublk.Uring;

namespace Ublk.Replication.Runtime;

/// <summary>
/// One replica of a node, with the payload memory and event turn shared by its writers: those on other nodes,
/// and one in this process. Used on the loop's thread.
/// </summary>
public sealed class ServedReplica : IReplicaOwner
{
    // The backoff resets only after this long, so a disk that fails on first use is retried ever less often.
    private const long SoundAfterNs = 10_000_000_000;

    // A restarted writer reconnects within this time.
    private const long KeepsMemoryNs = 10_000_000_000;

    // Intents that are left this long after the last event wait for a writer, not for time.
    private const long ClearsIntentsNs = 10_000_000_000;

    private readonly Loop _loop;
    private ReplicaIdentity? _identity;
    private long _openedAt;
    private long _usedAt;
    private long _eventAt;
    private bool _hasHadEvent;
    private bool _isOver;
    private bool _isFreed;

    internal ServedReplica(
        string image, LocalReplicaSettings settings, Loop loop, long incomingBytes, ReplicaTicks ticks)
    {
        _loop = loop;
        Turn = new EventDispatcher
        {
            OnEvent = () =>
            {
                _hasHadEvent = true;
                ticks.Wake(this);
            },
        };
        Memory = VolumeMemory.Of(loop, Turn, incomingBytes);
        Replica = new LocalReplica(image, settings, loop, Memory, Turn, this);
    }

    /// <summary>Path of its image.</summary>
    public string Image => Replica.Image;

    /// <summary>Shared with the volumes on its disk, whose commits its incoming writes may delay.</summary>
    public required Contention Contention { get => Replica.Contention; init => Replica.Contention = value; }

    /// <summary>Its identity; null until it has been opened.</summary>
    public ReplicaIdentity? Identity => _identity;

    /// <summary>Whether it accepts messages.</summary>
    public bool IsOpen => Replica.IsOpen;

    /// <summary>Whether a volume attached to this node uses it, which prevents its removal.</summary>
    public bool IsOfHost { get; internal set; }

    /// <summary>Why it is, or recently was, closed; null if all is well.</summary>
    public string? Problem => Replica.ProblemInCluster;

    /// <inheritdoc cref="LocalReplica.LacksResource"/>
    public bool LacksResource => Replica.LacksResource;

    /// <summary>The kind of problem.</summary>
    public ReplicaFault Fault => Replica.Fault;

    /// <summary>
    /// Whether a power cut may have lost its acknowledged but unflushed writes, and it has not been in sync
    /// since.
    /// </summary>
    public bool IsVoided => IsOpen &&
        (Replica.Driver!.Machine.State.Condition & ReplicaCondition.Voided) != ReplicaCondition.Sound;

    /// <summary>Whether it is voided or has failed, which only a writer can settle.</summary>
    public bool IsInDoubt => IsOpen && Replica.Driver!.Machine.IsInDoubt;

    /// <summary>Called when its files are opened for the second time or later.</summary>
    internal Action? OnReopened { get; init; }

    /// <summary>Number of the newest configuration that it has recorded; 0 while it is closed.</summary>
    public ulong Configuration => IsOpen ? Replica.Driver!.Machine.State.Configuration?.Number ?? 0 : 0;

    /// <summary>Its newest epoch, and A in it; null while it is closed.</summary>
    public HistoryPoint? Position => !IsOpen ? null
        : new(Replica.Driver!.Machine.State.History.Last.Epoch, Replica.Driver.Machine.Applied);

    /// <summary>Describes known data corruption; null for none.</summary>
    public string? Damage => Replica.Damage;

    /// <summary>Whether a scrub has filled in its checksums; null while it is closed or keeps none.</summary>
    public bool? HasAllChecksums =>
        IsOpen && Replica.Driver!.Machine.Checksums is { IsKept: true } kept ? kept.AreFilled : null;

    /// <summary>Regions of 1 MiB that it misses; 0 while it is closed.</summary>
    public int MissingRegions => IsOpen ? Replica.Driver!.Machine.State.Missing.Count : 0;

    /// <summary>
    /// Extends the files before the volume grows. Data and state do not change, and files longer than the
    /// volume are harmless.
    /// </summary>
    /// <param name="sizeBytes">The new size of the volume.</param>
    /// <returns>Ends when there is room, or fails with <see cref="VolumeGrowthException"/>.</returns>
    public Task MakeRoom(long sizeBytes)
    {
        if (Replica.Driver is not { IsStopped: false } driver)
        {
            throw new VolumeGrowthException(VolumeGrowthError.TooFew, $"{Image} is not open: {Problem}");
        }

        var made = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        driver.WorkElsewhere(() => ReplicaGrowth.MakeRoom(driver.Files, sizeBytes), room =>
        {
            if (room.Problem is { } problem)
            {
                made.SetException(new VolumeGrowthException(
                    driver.Files.Watch.Loss is null ? VolumeGrowthError.NoSpace : VolumeGrowthError.TooFew,
                    problem));
            }
            else
            {
                made.SetResult();
            }
        });
        return made.Task;
    }

    /// <summary>Cuts its stream, so that its image can be read as it was there. Any thread.</summary>
    /// <param name="after">The earliest position, from <see cref="VolumeTarget.PositionAsync"/>.</param>
    /// <param name="sidePath">A free name for the file that takes the old contents of changed blocks.</param>
    /// <param name="roomBytes">The cut is dropped if that file would grow beyond this.</param>
    /// <exception cref="SnapshotException">The replica is not in sync, or not in that epoch.</exception>
    public Task<ReplicaCut> CutAsync(StreamPoint after, string sidePath, long roomBytes) =>
        ReplicaCut.BeginAsync(_loop, Replica, after, sidePath, roomBytes);

    /// <summary>Prepares its image for sharing blocks, and returns its path. Any thread; blocks.</summary>
    /// <exception cref="SnapshotException">It is closed.</exception>
    public string ShareImage()
    {
        const string Closed = "the replica is closed";
        BlockImage image = Replica.Driver?.Image ?? throw new SnapshotException(Closed);
        try
        {
            image.MarkShared();
            return image.Path;
        }
        catch (ObjectDisposedException)
        {
            throw new SnapshotException(Closed);
        }
    }

    /// <summary>Counts its I/O. Any thread.</summary>
    public DiskMeter Meter => Replica.Meter;

    /// <summary>Subjects its image I/O to a drill's fault, until that ends. Any thread.</summary>
    public void Impair(DiskImpairment impairment) => Replica.Impairment = impairment;

    /// <summary>Opens its files at another path from now on, as after a disk that was pulled.</summary>
    public void MoveTo(string image)
    {
        if (!Replica.IsHeld)
        {
            Turn.Begin();
            Replica.Lose(hasFailed: true, $"{Image} has moved");
            Replica.Image = image;
            Replica.Hurry();
            Turn.End();
        }
    }

    /// <summary>Its state, for diagnosing a failure.</summary>
    public string Describe() => Replica.Driver?.Describe() ?? $"closed: {Problem}";

    internal EventDispatcher Turn { get; }

    internal VolumeMemory Memory { get; }

    /// <summary>Sessions of other nodes.</summary>
    internal int SessionCount { get; set; }

    /// <summary>That of the remote session that has sent the last write; null if it has ended.</summary>
    internal RelayInbox? Inbox { get; set; }

    internal LocalReplica Replica { get; }

    /// <summary>Whether it gets every tick.</summary>
    internal bool IsAwake { get; set; }

    /// <summary>Checks its timeouts, and returns whether it needs the next tick too.</summary>
    internal bool OnTick()
    {
        if (Replica.IsHeld)
        {
            return false;
        }

        long now = _loop.NowNs;
        _eventAt = _hasHadEvent ? now : _eventAt;

        // A read that waits for reply memory tries again at a tick, also at the first after it was freed.
        bool isReplying = Memory.Answers.FreeBytes < Memory.Answers.CapacityBytes;
        Turn.Begin();
        Replica.LookAfter();
        if (IsOpen && now - _openedAt > SoundAfterNs)
        {
            Replica.Recovered();
        }

        Turn.End();
        _hasHadEvent = false;
        if (SessionCount > 0)
        {
            _usedAt = now;
        }
        else if (now - _usedAt > KeepsMemoryNs)
        {
            Memory.Incoming!.Trim();
            (IsOfHost ? null : Memory.Answers)?.Trim();
        }

        return isReplying || !IsOpen || Problem is not null || Replica.Driver!.Machine.NeedsTicks ||
            (Replica.Driver.Machine.HasIntents && now - _eventAt < ClearsIntentsNs);
    }

    /// <param name="isRemoved">Whether its files are given up, and so need not be closed in order.</param>
    internal Task Close(string why, bool isRemoved = false)
    {
        Turn.Begin();
        Task closed = Replica.Closed;
        if (isRemoved)
        {
            Replica.Lose(hasFailed: false, why);
        }

        Replica.Close(why);
        Turn.End();
        return closed;
    }

    /// <summary>
    /// Frees its memory, unless an attached volume that continues without the replica still uses it.
    /// </summary>
    internal void Free()
    {
        _isOver = true;
        if (!_isFreed && Memory.Host is null)
        {
            _isFreed = true;
            Memory.Free();
        }
    }

    /// <summary>Called when the volume is detached from this node.</summary>
    internal void LeaveHost()
    {
        IsOfHost = false;
        if (_isOver)
        {
            Free();
        }
    }

    string? IReplicaOwner.RefusalOf(LocalReplica replica, ReplicaFiles files) =>
        _identity is { } known && (known.Volume != files.Identity.Volume ||
            known.Replica != files.Identity.Replica)
            ? $"{files.Path} is replica {files.Identity.Replica} of volume {files.Identity.Volume} now, " +
            $"and was replica {known.Replica} of volume {known.Volume}"
            : null;

    void IReplicaOwner.OnOpened(LocalReplica replica)
    {
        if (replica.Driver is { } driver)
        {
            if (_identity is not null)
            {
                OnReopened?.Invoke();
            }

            _identity = driver.Files.Identity;
            _openedAt = _loop.NowNs;
        }
    }

    void IReplicaOwner.OnClosed(LocalReplica replica)
    {
    }

    void IReplicaOwner.OnDamageChanged(LocalReplica replica)
    {
    }
}
