using Ublk.Common;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Ids;

namespace Ublk.Local;

/// <summary>
/// A replicated volume whose replicas are all served by this process, with its payload memory and the file
/// that publishes the replicas' status.
/// </summary>
internal sealed class LocalMirror
{
    /// <summary>The option that opens a mirror that was rolled back.</summary>
    public const string AcceptRollback = "--accept-rollback";

    private static readonly TimeSpan s_serveLimit = TimeSpan.FromSeconds(60);

    private readonly LocalOptions _options;
    private readonly Loop _loop;
    private readonly RunDirectory _run;
    private readonly TimeProvider _time;
    private readonly Lock _writing = new();
    private volatile List<ReplicaLine> _latest = [];
    private LocalScrubs? _scrubs;
    private MirrorControlSocket? _control;

    private LocalMirror(
        LocalOptions options, Loop loop, RunDirectory run, PayloadPool pool, MirrorTarget target,
        TimeProvider time)
    {
        _options = options;
        _loop = loop;
        _run = run;
        _time = time;
        Pool = pool;
        Target = target;
    }

    /// <summary>Memory of its payload.</summary>
    public PayloadPool Pool { get; }

    /// <summary>The volume.</summary>
    public MirrorTarget Target { get; }

    /// <summary>
    /// Opens the replicas, acquires the volume in a new epoch, and waits until it is served.
    /// </summary>
    /// <param name="requests">Maximum requests in flight.</param>
    /// <param name="lockLimit">How long to wait for locked images.</param>
    /// <exception cref="IOException">Too few replicas can be opened, or they do not match.</exception>
    /// <exception cref="CommandException">The volume was not ready in time.</exception>
    public static async Task<LocalMirror> StartAsync(
        LocalOptions options, Loop loop, RunDirectory run, int requests, TimeSpan lockLimit,
        TimeProvider time)
    {
        ulong nonce = HexIds.NextNonce();
        var wanted = new LocalVolumeOptions
        {
            Images = options.Images,
            WriteQuorum = options.WriteQuorum,
            Direct = options.Direct,
            LiveDirectory = run.LiveDirectory,
            Writer = new Writer(new NodeId(1), nonce),
            MaxRequests = requests,
            AcceptsRollback = options.AcceptsRollback && options.TakenOverId is null,
        };
        LocalVolumeFiles files = await LockedImages.OpenAsync(() => Open(options, wanted), lockLimit, time);
        LocalMirror mirror = await loop.InvokeAsync(() =>
        {
            var pool = new PayloadPool(options.PoolBytes, loop.Buffers);
            return new LocalMirror(
                options, loop, run, pool, MirrorTarget.Create(files, loop, pool), time);
        });
        try
        {
            await mirror.Target.Served.WaitAsync(s_serveLimit, time);
            return mirror;
        }
        catch (TimeoutException)
        {
            string status = await mirror.DescribeAsync();
            await mirror.StopAsync();
            throw new CommandException(ExitCode.TimedOut,
                $"the volume was not ready within {s_serveLimit.TotalSeconds} s: {status}");
        }
    }

    /// <summary>
    /// Starts to publish replica status in the run directory, to run periodic scrubs, and to accept resize
    /// requests.
    /// </summary>
    public async Task ReportAsync(int deviceId)
    {
        _control = MirrorControlSocket.Open(_run.ControlPath(deviceId), Target, _time);
        StartScrubs($"/dev/ublkb{deviceId}", scrub => _run.WriteScrub(deviceId, scrub));
        await _loop.InvokeAsync(() =>
        {
            Target.OnChanged = () => Report(deviceId);
            Report(deviceId);
        });
    }

    /// <summary>Starts periodic scrubs at the configured interval.</summary>
    /// <param name="name">The volume's name in messages.</param>
    /// <param name="leaveWord">Receives each scrub's result; if null, differences are only printed.</param>
    public void StartScrubs(string name, Action<ScrubLine>? leaveWord)
    {
        _scrubs = new LocalScrubs(Target, _loop, _options, name, leaveWord, _time);
        _scrubs.Start();
    }

    /// <summary>Finishes requests in flight, closes the replicas and frees the memory.</summary>
    public async Task StopAsync()
    {
        await _loop.InvokeAsync(() => Target.OnChanged = null);
        if (_control is not null)
        {
            await _control.DisposeAsync();
        }

        Task scrubsEnded = _scrubs?.EndAsync() ?? Task.CompletedTask;
        await Target.StopAsync();
        await scrubsEnded;

        await _loop.InvokeAsync(Pool.Dispose);
    }

    private static LocalVolumeFiles Open(LocalOptions options, LocalVolumeOptions wanted)
    {
        if (!options.IsRaw)
        {
            RawImages.RequireForMirror(options.Images);
        }

        try
        {
            return LocalVolumeFiles.Open(wanted);
        }
        catch (ReplicaStoreException older) when (older.Error == ReplicaStoreError.RolledBack)
        {
            throw new ReplicaStoreException(older.Error, $"{older.Message}. " + (options.TakenOverId is { } id
                ? $"The users of device {id} have seen the newer data, so it cannot be taken over. Remove " +
                    $"it, then start the mirror again: qublk local detach --force {id}"
                : $"To go on with the older data: {OwnCommandWith(AcceptRollback)}"));
        }
    }

    private static string OwnCommandWith(string option)
    {
        List<string> words = ["qublk", .. Environment.GetCommandLineArgs().Skip(1)];
        bool isBackground = Environment.GetEnvironmentVariable(LocalForeground.ReportVariable) is not null;
        int end = words.IndexOf("--");
        words.InsertRange(end < 0 ? words.Count : end, isBackground ? ["--background", option] : [option]);
        return string.Join(' ', words.Select(ShellWord.Quote));
    }

    // The loop must not block on file I/O. Each task writes the latest status, so their order is irrelevant.
    private void Report(int deviceId)
    {
        _latest = Lines(Target.Status());
        Background.Start("report of the mirror's replicas", Task.Run(() =>
        {
            lock (_writing)
            {
                _run.WriteReplicas(deviceId, _latest);
            }
        }));
    }

    private async Task<string> DescribeAsync()
    {
        IReadOnlyList<LocalReplicaStatus> status = await _loop.InvokeAsync(Target.Status);
        return string.Join("; ", Lines(status).Select(
            line => $"{line.Image} is {MirrorStageConverter.WordFor(line.Stage)}" +
                (line.Problem is null ? "" : $" ({line.Problem})")));
    }

    private List<ReplicaLine> Lines(IReadOnlyList<LocalReplicaStatus> status) =>
    [
        .. status.Select(replica => new ReplicaLine(
            replica.Image, replica.Stage, replica.MissingRegions, Target.VerifiesEveryRead, replica.Problem,
            replica.Damage)),
    ];
}
