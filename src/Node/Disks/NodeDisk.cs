using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Pacing;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Node.Disks;

/// <summary>Whether a disk works, and if not, why.</summary>
internal sealed record DiskHealth(DiskState State, string? Problem = null);

/// <summary>
/// One disk of this node. It may hang at any time, so each kind of work on it takes at most one thread, and
/// nothing waits for that on behalf of another disk. Any thread.
/// </summary>
/// <param name="folder">The directory of its replicas.</param>
/// <param name="isFirst">Whether it is the data directory, without which the node cannot work anyway.</param>
internal sealed class NodeDisk(
    string name, string folder, bool isFirst, Contention contention, TimeProvider time)
{
    // As many as a replica has: a filesystem may have just one inode left.
    private const int TrialFiles = 3;

    // A busy spinning disk needs a few seconds for a flush.
    private static readonly TimeSpan s_hangLimit = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_changeLimit = TimeSpan.FromSeconds(2);

    // A plan that is polled does not write each time.
    private static readonly TimeSpan s_trialLife = TimeSpan.FromSeconds(5);

    // A report has to be there within a third of a second.
    private static readonly TimeSpan s_surveyLimit = TimeSpan.FromMilliseconds(200);

    private readonly Lock _checking = new();
    private readonly SerialQueue _changes = new();
    private volatile DiskHealth _health =
        isFirst ? new(DiskState.Ok) : new(DiskState.Missing, $"{folder} has not been looked at yet");

    private volatile DiskSurvey _last = DiskSurvey.Empty;
    private volatile Reading? _read;
    private volatile Pending? _check, _change, _lateSurvey, _trial;
    private volatile ReflinkSupport? _reflinks;

    public string Name => name;

    public string Folder => folder;

    /// <summary>The bytes that are promised to no replica, given the size of its filesystem.</summary>
    public required Func<long, long> KeptFreeOf { get; init; }

    /// <summary>Called when a check finds it failing or missing, before its health says so.</summary>
    public required Action OnUnreadable { get; init; }

    /// <summary>Lets the bulk writes to it yield to the commits of its replicas.</summary>
    public Contention Contention => contention;

    /// <summary>Lets other work on it yield likewise.</summary>
    public BackgroundPace Background => new(Contention, time);

    /// <summary>Null until a survey has found out.</summary>
    public ReflinkSupport? Reflinks => _reflinks;

    public bool LacksReflinks => _reflinks is { HasReflinks: false };

    public bool IsHung => Outlasts(_check, s_hangLimit) || Outlasts(_lateSurvey, s_hangLimit);

    public DiskHealth Health => IsHung
        ? new(DiskState.Failing, $"{folder} has not answered for {s_hangLimit.TotalSeconds} s") : _health;

    /// <summary>Whether its files can be read.</summary>
    public bool IsReadable => Health.State is not (DiskState.Missing or DiskState.Failing);

    /// <summary>Creates, opens, grows or deletes a replica, after all earlier such work here.</summary>
    public Task<T> ChangeAsync<T>(Func<Task<T>> work) => _changes.RunAsync(async () =>
    {
        _change = new Pending(time.GetTimestamp());
        try
        {
            return await work();
        }
        finally
        {
            _change = null;
        }
    });

    /// <summary>The same, for work without a result.</summary>
    public Task ChangeAsync(Func<Task> work) => ChangeAsync(async () =>
    {
        await work();
        return true;
    });

    /// <summary>
    /// Updates its health, unless another check is under way. A sound disk that no writer counts on is not
    /// written, so that it may rest. Blocks.
    /// </summary>
    /// <param name="isDoubted">Whether a request has failed or hangs.</param>
    /// <param name="waits">Whether it follows another check, unless that one hangs.</param>
    /// <param name="isSilent">Whether a writer counts on it, but no request shows that it works.</param>
    public void Check(bool isDoubted, bool waits = false, bool isSilent = false)
    {
        if (_checking.TryEnter(waits ? s_hangLimit : TimeSpan.Zero))
        {
            _check = new Pending(time.GetTimestamp());
            isDoubted |= _health.State != DiskState.Ok || Outlasts(_change, s_changeLimit);
            DiskHealth health = HealthNow(isDoubted || (isSilent && !TryTouch()));
            if (health != _health && health.State is DiskState.Missing or DiskState.Failing)
            {
                OnUnreadable();
            }

            _health = health;
            _check = null;
            _checking.Exit();
        }
    }

    /// <summary>Writes to it, and ends when its health tells the outcome.</summary>
    public async Task TryAsync()
    {
        if (IsHung || (_trial is { } last && !Outlasts(last, s_trialLife)))
        {
            return;
        }

        Task check = Task.Run(() => Check(isDoubted: true, waits: true));
        while (!check.IsCompleted && !IsHung)
        {
            await check.WaitAtMostAsync(s_surveyLimit, time);
        }

        _trial = new Pending(time.GetTimestamp());
    }

    /// <summary>What it holds now; or what it held before, if it is slow to tell.</summary>
    /// <param name="isBrief">Whether <see cref="RecentSurvey"/> will do.</param>
    public async Task<DiskSurvey> SurveyAsync(bool isBrief)
    {
        if (IsHung || _lateSurvey is not null)
        {
            return _last;
        }

        var began = new Pending(time.GetTimestamp());
        Task survey = Task.Run(() => _last = Survey(isBrief));
        await survey.WaitAtMostAsync(isFirst ? Timeout.InfiniteTimeSpan : s_surveyLimit, time);
        if (!survey.IsCompleted)
        {
            _lateSurvey = began;
            Wire.Background.Start(
                "late survey of a disk", survey.ContinueWith(_ => _lateSurvey = null, TaskScheduler.Default));
        }

        return _last;
    }

    /// <summary>
    /// Its room now, and its files as they were a moment ago: a millisecond for each image. So the creation
    /// of a volume does not read thousands of them several times. Blocks.
    /// </summary>
    public DiskSurvey RecentSurvey() =>
        _read is var (at, survey) && time.GetElapsedTime(at).TotalMilliseconds < survey.AllocatedBytes.Count
            ? survey.WithRoomOf(folder) : Read();

    private DiskSurvey Read() => (_read = new Reading(time.GetTimestamp(), DiskSurvey.Read(folder))).Survey;

    private bool Outlasts(Pending? work, TimeSpan limit) =>
        work is not null && time.GetElapsedTime(work.Since) > limit;

    private DiskSurvey Survey(bool isBrief)
    {
        Check(isDoubted: false);
        try
        {
            DiskSurvey survey = isBrief ? RecentSurvey() : Read();
            _reflinks ??= ReflinkSupport.Probe(Path.GetDirectoryName(folder)!, folder);
            return survey;
        }
        catch (IOException failure) when (ResourceShortage.Of(failure) is not null)
        {
            return _last; // An empty survey would say that the disk is full, and has lost its files.
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            Check(isDoubted: true);
            return DiskSurvey.Empty;
        }
    }

    // The least write that reaches the device. It makes no file that a listing could meet.
    private bool TryTouch()
    {
        try
        {
            Directory.SetLastWriteTimeUtc(folder, time.GetUtcNow().UtcDateTime);
            DurableFile.SyncDirectory(folder);
            return true;
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    private DiskHealth HealthNow(bool isDoubted)
    {
        var files = new List<FileStream>();
        try
        {
            while (files.Count < TrialFiles && (isDoubted || PathStatus.WriteRefusalOf(folder) is not null))
            {
                files.Add(new FileStream(
                    Path.Combine(folder, $".trial-{files.Count}"), FileMode.Create, FileAccess.Write,
                    FileShare.ReadWrite, bufferSize: 0, FileOptions.DeleteOnClose));
                files[^1].WriteByte(1);
            }

            // FileStream ignores some errors of a flush.
            using FileHandle? last =
                files is [.., var file] ? FileHandle.Open(file.Name, FileAccess.Write) : null;
            return last?.Sync() is < 0 and int error ? Of(-error, $"{folder}: {Errno.Describe(error)}")
                : new(DiskState.Ok);
        }
        catch (DirectoryNotFoundException)
        {
            return new(DiskState.Missing, BootTable.LockAt(Path.GetDirectoryName(folder)!) ??
                $"{folder} does not exist; is its disk mounted?");
        }
        catch (UnauthorizedAccessException refusal)
        {
            return new(DiskState.ReadOnly, refusal.Message);
        }
        catch (IOException failure) when (ResourceShortage.Of(failure) is not null)
        {
            return _health; // The trial has said nothing about the disk.
        }
        catch (IOException failure)
        {
            return Of(failure.HResult, failure.Message);
        }
        finally
        {
            files.ForEach(file => file.Dispose());
        }

        static DiskHealth Of(int error, string problem) => error switch
        {
            Errno.ENOSPC or Errno.EDQUOT => new(DiskState.Full, problem),
            Errno.EROFS => new(DiskState.ReadOnly, problem),
            _ => new(DiskState.Failing, problem),
        };
    }

    private sealed record Reading(long At, DiskSurvey Survey);

    private sealed record Pending(long Since);
}
