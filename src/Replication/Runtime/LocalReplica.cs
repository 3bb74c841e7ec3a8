using Ublk.Replication.Changes;
using Ublk.Replication.Checksums;
using Ublk.Replication.Meters;
using Ublk.Replication.Pacing;
using Ublk.Replication.Replica;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Runtime;

/// <summary>How a process opens its replicas.</summary>
/// <param name="Direct">Whether images bypass the page cache.</param>
/// <param name="LiveDirectory">The directory for live pages, on a memory filesystem.</param>
internal readonly record struct LocalReplicaSettings(DirectMode Direct, string LiveDirectory, Writer Self)
{
    public IntentPolicyOptions Intents { get; init; } = new();

    /// <inheritdoc cref="ReplicaServerOptions.MayUpgrade"/>
    public Func<bool> MayUpgrade { get; init; } = () => true;
}

/// <summary>The owner of local replicas. Called within their turn.</summary>
internal interface IReplicaOwner
{
    /// <summary>Why the opened files are refused; null if they are accepted.</summary>
    string? RefusalOf(LocalReplica replica, ReplicaFiles files);

    /// <summary>The replica was opened or reopened.</summary>
    void OnOpened(LocalReplica replica);

    /// <summary>Its files are closed, or could not be opened.</summary>
    void OnClosed(LocalReplica replica);

    /// <summary>Its first corrupt block was found, or its last one is intact again.</summary>
    void OnDamageChanged(LocalReplica replica);
}

/// <summary>Reads replicas for the host.</summary>
internal interface IHostReader
{
    /// <summary>A read has ended.</summary>
    /// <param name="read">The read's identifier.</param>
    /// <param name="lengthBytes">The requested length.</param>
    /// <param name="result">Bytes, or −errno; also an error if the data is no longer current.</param>
    void OnHostReadEnded(ulong read, int lengthBytes, int result);
}

/// <summary>
/// A replica of this process, across reopenings. It is opened on another thread because disks can block,
/// closed if its disk fails, and reopened with exponential backoff. Used on the loop's thread.
/// </summary>
internal sealed class LocalReplica : IReplicaHome
{
    /// <summary>
    /// How long closing in order may take. A busy spinning disk needs a few seconds for its sync. After the
    /// limit the replica is closed as by a crash.
    /// </summary>
    public static readonly TimeSpan CloseLimit = TimeSpan.FromSeconds(10);

    private static readonly Backoff s_backoff = new(TimeSpan.FromSeconds(0.05), TimeSpan.FromSeconds(12.8));

    private readonly LocalReplicaSettings _settings;
    private readonly Loop _loop;
    private readonly VolumeMemory _memory;
    private readonly EventDispatcher _turn;
    private readonly IReplicaOwner _owner;
    private readonly LoopTimer _closeTimer;
    private TaskCompletionSource? _closed;
    private int _failures;
    private ReplicaFault _fault;
    private bool _wasDamaged;

    /// <summary>Creates it closed; <see cref="Attach"/> or <see cref="LookAfter"/> opens it.</summary>
    /// <param name="owner">Notified when it opens or closes.</param>
    public LocalReplica(
        string image, LocalReplicaSettings settings, Loop loop, VolumeMemory memory, EventDispatcher turn,
        IReplicaOwner owner)
    {
        Image = image;
        _settings = settings;
        _loop = loop;
        _memory = memory;
        _turn = turn;
        _owner = owner;
        _closeTimer = new LoopTimer(OnCloseLate);
    }

    /// <summary>Path of the image.</summary>
    public string Image { get; set; }

    /// <summary>Its current driver; null while its files are closed.</summary>
    public ReplicaDriver? Driver { get; private set; }

    /// <summary>Receives completions of host reads; may be null.</summary>
    public IHostReader? Reader { get; set; }

    /// <summary>Why it was closed or could not be opened.</summary>
    public string? Problem
    {
        get;
        set
        {
            field = value;
            ProblemInCluster = value;
            LacksResource = false;
        }
    }

    /// <summary>Whether the problem is a <see cref="ResourceShortage"/>.</summary>
    public bool LacksResource { get; private set; }

    /// <summary>The problem without advice to format the replica, which a cluster would refuse.</summary>
    public string? ProblemInCluster { get; private set; }

    /// <summary>The kind of problem; even an open replica may be out of space.</summary>
    public ReplicaFault Fault => IsOpen && Driver!.Machine.LacksRoom ? ReplicaFault.NoSpace : _fault;

    /// <summary>Known corruption: what a writer has set, or else what reads found; null for none.</summary>
    public string? Damage { get => field ?? Driver?.Machine.Checksums.Corrupt.Describe(); set; }

    public DiskImpairment? Impairment { get; set; }

    public Contention Contention { get; set; } = new(isPaced: false);

    /// <summary>Counts its I/O, across reopenings.</summary>
    public DiskMeter Meter { get; } = new();

    /// <summary>Whether automatic reopening is suspended.</summary>
    public bool IsHeld { get; set; }

    /// <summary>Whether its files are being opened or closed by another thread.</summary>
    public bool IsBusy { get; private set; }

    /// <summary>
    /// Whether it failed a request and must reopen its files, because the open handles may keep failing.
    /// </summary>
    public bool MustReopen { get; set; }

    /// <summary>When the next attempt to open it, or a session to it, is due; by the loop's clock.</summary>
    public long NextAttemptAt { get; private set; }

    /// <summary>Whether messages can be given to it.</summary>
    public bool IsOpen => Driver is { IsStopped: false };

    /// <summary>Whether its files are closed, and no other thread works on them.</summary>
    public bool IsClosed => Driver is null && !IsBusy;

    /// <summary>Completes when its files are closed, and no other thread is opening them.</summary>
    public Task Closed
    {
        get
        {
            if (IsClosed)
            {
                return Task.CompletedTask;
            }

            return (_closed ??= new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
        }
    }

    /// <summary>Something failed: the next attempt waits.</summary>
    public void Pause()
    {
        NextAttemptAt = _loop.NowNs + (long)s_backoff.After(_failures + 1).TotalNanoseconds;
        _failures++;
    }

    /// <summary>Clears the problem and resets the backoff.</summary>
    public void Recovered()
    {
        _failures = 0;
        Problem = null;
        _fault = ReplicaFault.None;
    }

    /// <summary>Makes the next attempt due immediately.</summary>
    public void Hurry()
    {
        _failures = 0;
        NextAttemptAt = 0;
    }

    /// <summary>Starts a driver on opened files.</summary>
    /// <param name="files">The files; owned from now on.</param>
    public void Attach(ReplicaFiles files)
    {
        try
        {
            MustReopen = false;
            (Damage, _wasDamaged) = (null, false);
            Driver = new ReplicaDriver(files, new ReplicaOptions
            {
                Volume = files.Identity.Volume,
                BlockBytes = files.Opened.Superblock.LogicalBlockBytes,
                FormerGrantsAreVoid = IsDead(files.Opened.State.Promise.Writer),
                Intents = _settings.Intents,
            }, _loop, _memory, _turn, this);
            files.Watch.Start(() => _loop.Post(OnFileLost));
        }
        catch (Exception failure) when (failure is LoopFullException or IOException)
        {
            files.Dispose();
            SetProblem(failure);
            Pause();
        }
    }

    /// <summary>Stops the driver; the files are closed once no I/O is in flight.</summary>
    /// <param name="hasFailed">Whether its disk failed.</param>
    /// <param name="problem">The reason.</param>
    public void Lose(bool hasFailed, string problem)
    {
        if (IsOpen)
        {
            Problem = problem;
            _fault = hasFailed ? FaultOfDriver() : ReplicaFault.None;
            Pause();
            Driver!.Stop(hasFailed, problem);
        }
    }

    /// <summary>Closes it in order and for good, so that it comes back exact even after a reboot.</summary>
    /// <param name="problem">The reason.</param>
    public void Close(string problem)
    {
        IsHeld = true;
        if (IsOpen && (Driver!.IsLost || Driver.Files.Watch.Loss is not null))
        {
            Lose(hasFailed: true, problem);
        }
        else if (IsOpen)
        {
            (Problem, _fault) = (problem, ReplicaFault.None);
            _loop.Schedule(_closeTimer, CloseLimit);
            Driver!.Close(problem);
        }
    }

    private void OnCloseLate()
    {
        _turn.Begin();
        Driver!.Stop(hasFailed: Driver.Files.Watch.Loss is not null, "its disk does not answer");
        _turn.End();
    }

    private ReplicaFault FaultOfDriver()
    {
        if (Driver!.FirstError == 0 && Driver.Files.Watch.Loss is not null)
        {
            return ReplicaFault.FileMissing;
        }

        return ReplicaFaults.Of(Driver.FirstError);
    }

    /// <summary>Periodic check: closes a failed replica, or opens one that is due.</summary>
    public void LookAfter()
    {
        if (IsOpen)
        {
            Driver!.Machine.OnTick(_loop.NowNs);
            Driver.TrimIfIdle();
            if (Driver.Files.Watch.Loss is { } loss)
            {
                Lose(hasFailed: true, loss);
            }
            else if (Driver.Files.Live.Problem is { } full)
            {
                Lose(hasFailed: false, full);
            }
            else if (Driver.IsLost || MustReopen)
            {
                string problem = Driver.IsLost || Problem is null
                    ? "writing to its disk failed" : Problem;
                Lose(hasFailed: true, Driver.WithCause(problem));
            }
            else if (Driver.Upgrade.IsDue && _settings.MayUpgrade())
            {
                Driver.Upgrade.Begin();
            }
        }
        else if (IsClosed && !IsHeld && _loop.NowNs >= NextAttemptAt)
        {
            Open();
        }
    }

    // A replica at rest gets its next tick late.
    private void OnFileLost()
    {
        if (IsOpen)
        {
            _turn.Begin();
            LookAfter();
            _turn.End();
        }
    }

    // An earlier process of this node must be dead: it held the image lock that this one holds now.
    private bool IsDead(Writer writer) =>
        writer.Node == _settings.Self.Node && writer.Nonce != _settings.Self.Nonce;

    void IReplicaHome.OnHostReadEnded(ReplicaDriver driver, in HostRead read, int result)
    {
        int length = read.Buffer.LengthBytes;
        bool isCurrent = !driver.IsStopped && driver.Machine.IsCurrent(read.OffsetBytes, length);
        Reader?.OnHostReadEnded(read.Id, length, isCurrent ? result : -Uring.Native.Errno.EIO);
    }

    void IReplicaHome.OnDamageChanged()
    {
        bool isDamaged = !Driver!.Machine.Checksums.Corrupt.IsEmpty;
        if (isDamaged != _wasDamaged)
        {
            _wasDamaged = isDamaged;
            _owner.OnDamageChanged(this);
        }
    }

    void IReplicaHome.OnReplicaQuiet(ReplicaDriver driver)
    {
        _closeTimer.Cancel();
        (string image, SavedChanges? changes) = (driver.Files.Path, driver.Machine.ChangesToSave);
        Action close = driver.Files.KeepOpen();
        driver.Dispose();
        Driver = null;
        IsBusy = true;
        Background.Start($"closing of {Image}", OpeningQueue.RunAsync(Image, () =>
        {
            changes?.Save(image);
            close();
            _ = _loop.Post(() =>
            {
                _turn.Begin();
                IsBusy = false;
                OnClosed();
                _turn.End();
            });
        }));
    }

    private void OnClosed()
    {
        _closed?.TrySetResult();
        _closed = null;
        _owner.OnClosed(this);
    }

    private void Open()
    {
        IsBusy = true;
        LocalReplicaSettings settings = _settings;
        Background.Start($"opening of {Image}", OpeningQueue.RunAsync(Image, () =>
        {
            ReplicaFiles? files = null;
            Exception? failed = null;
            try
            {
                files =
                    ReplicaFiles.Open(Image, settings.Direct, settings.LiveDirectory, settings.MayUpgrade());
            }
            catch (Exception failure)
            {
                // Whatever it is, the loop must hear of it: a stop waits for that.
                failed = failure;
            }

            if (!_loop.Post(() => OnOpened(files, failed)))
            {
                files?.Dispose();
            }
        }));
    }

    private void SetProblem(Exception failure)
    {
        Problem = ResourceShortage.Explain(failure);
        LacksResource = ResourceShortage.Of(failure) is not null;
        ProblemInCluster = failure switch
        {
            _ when LacksResource => Problem,
            ReplicaStoreException store => store.WithoutFormatAdvice,
            BlockImageException { Error: BlockImageError.Missing } => $"{Image} does not exist",
            _ => failure.Message,
        };
    }

    private void OnOpened(ReplicaFiles? files, Exception? failure)
    {
        _turn.Begin();
        IsBusy = false;
        ReplicaFault fault = failure is null ? ReplicaFault.None : ReplicaFaults.Of(failure);
        Meter.FailedCount += fault is ReplicaFault.DiskFailed or ReplicaFault.NoSpace ? 1 : 0;
        string? refusal = files is null ? null : _owner.RefusalOf(this, files);
        if (failure is not null || refusal is not null || IsHeld)
        {
            files?.Dispose();
            if (failure is not null)
            {
                SetProblem(failure);
                _fault = fault;
            }
            else if (refusal is not null)
            {
                Problem = refusal;
                _fault = ReplicaFault.WrongReplica;
            }

            Pause();
            OnClosed();
        }
        else
        {
            Attach(files!);
            _owner.OnOpened(this);
        }

        _turn.End();
    }
}
