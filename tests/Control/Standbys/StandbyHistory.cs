using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Tests.Control.Standbys;

/// <summary>
/// A group of two volumes follows a source that is being written. Rounds overlap, as those of several leaders
/// do, and any step may fail before or after its effect. A promotion ends the history. In some, the first
/// volume has contents of its own, the source runs an older program, or is made writable during a switch.
/// </summary>
internal sealed class StandbyHistory : IStandbySites
{
    private readonly Random _random;
    private readonly PriorityQueue<TaskCompletionSource, long> _waiting = new();
    private readonly SimulatedImage[] _sources =
        [SimulatedImage.Empty(IdOf(1)), SimulatedImage.Empty(IdOf(2))];
    private readonly SimulatedImage[] _own = [SimulatedImage.Empty(IdOf(3)), SimulatedImage.Empty(IdOf(4))];
    private readonly HashSet<string> _pulling = new(StringComparer.Ordinal);
    private readonly Dictionary<string, SimulatedImage> _images = new(StringComparer.Ordinal);

    // The hashes of what the source held, and until when.
    private readonly Dictionary<int, long> _past = [];
    private readonly int _ownHash;
    private readonly bool _isWayBack, _isSourceOlder;
    private bool _isDemoted, _isTorn;

    private StandbyHistory(int seed)
    {
        _random = new Random(seed);
        State = new ClusterState
        {
            Cluster = IdOf(9),
            Nodes = [new() { Id = 1, Name = "alpha", Address = "", Keys = [""], Version = 1 }],
        };
        foreach ((SimulatedImage image, string name) in _own.Zip((string[])["db", "log"]))
        {
            _ = Apply(new CreateVolume(name, image.Id, image.Bytes.Length, 4096, 1, [new(1, image.Id)])
            {
                Filling = StandbyRules.Filling,
            });
            _ = Apply(new ChangeVolume(name, State.Revision) { Standing = VolumeStanding.Ready });
        }

        (_isWayBack, _isSourceOlder) = (_random.Next(3) == 0, _random.Next(2) == 0);
        CommonPoint?[] common = [null, null];
        if (_isWayBack)
        {
            common[0] = new(NowMs, _own[0].Mark, _sources[0].Mark);
            _own[0].Write(0, "its own write"u8);
        }

        _ownHash = HashOf(_own);
        _ = Apply(new BeginStandby(
            new()
            {
                Id = IdOf(5), Access = "", SourceCluster = "", Policy = new(Keep: 1, KeepHourly: 0),
                Members = [.. _own.Zip(_sources, (own, source) => new StandbyMember(own.Id, source.Id, ""))],
                Point = StandbyRules.FirstPoint(
                    _isWayBack ? [State.Volume("db")!] : [], common, diverged: null, default),
            },
            common));
    }

    public ClusterState State { get; private set; }

    public long NowMs { get; private set; } = 1;

    public static void Run(int seed)
    {
        SynchronizationContext.SetSynchronizationContext(null);
        new StandbyHistory(seed).Run();
    }

    public async Task<ulong> ExecuteAsync(ClusterCommand command)
    {
        await StepAsync();
        ulong revision = Apply(command);
        _isTorn |= State.Standbys is [{ IsReceiving: false, Point: { } now }] && !IsMoment(_own, now.AtMs);
        await StepAsync();
        return revision;
    }

    public async Task TakePointAsync(IReadOnlyList<VolumeRecord> volumes, string name)
    {
        await StepAsync();
        NewSnapshot[] made = State.Standbys is not [{ IsReceiving: false }] ? throw Failure()
            : [.. volumes.Select(volume => new NewSnapshot(volume.Id, new()
            {
                Id = Keep(Array.Find(_own, image => image.Id == volume.Id)!), Name = name, Mark = "",
                TakenAt = DateTimeOffset.FromUnixTimeMilliseconds(NowMs), SizeBytes = 0, Copies = [new(1, 1)],
                IsScheduled = true, Digest = "",
            }))];
        _ = await ExecuteAsync(new RecordSnapshots(made, IsAdoption: false));
    }

    public Task ExpireAsync(VolumeRecord volume, string name) =>
        ExecuteAsync(new DeleteSnapshot(new(volume.Id, volume.Snapshot(name)!.Id)));

    public async Task<IReadOnlyList<SourceView>> SourcesAsync()
    {
        await StepAsync();
        return [.. _sources.Select(one => new SourceView("", one.Id, 0, 0, false, default, default, default)
        {
            IsDemoted = _isSourceOlder ? null : _isDemoted,
        })];
    }

    public async Task DemoteSourcesAsync(SourceRequest request)
    {
        await StepAsync();
        if (_isSourceOlder && request.Successors is not null)
        {
            throw Failure();
        }

        _isDemoted = true;
    }

    public async Task<bool> AreUnchangedAsync(IReadOnlyList<ReadingView> cuts)
    {
        await StepAsync();
        return cuts.Zip(_sources).All(pair => pair.First.Mark == pair.Second.Mark);
    }

    public async Task WithCutsAsync(Func<IReadOnlyList<ReadingView>, Task> use)
    {
        await StepAsync();
        ReadingView[] cuts = [.. _sources.Select(source => new ReadingView
        {
            Id = Keep(source), Mark = source.Mark, SizeBytes = source.Bytes.Length, Volume = "", Node = "",
            TakenAt = default, BlockBytes = 4096, Consistency = default, LeaseSeconds = 0,
        })];
        await StepAsync();
        await use(cuts);
    }

    public async Task<PullResult> PullAsync(VolumeRecord volume, ReadingView cut, ulong round)
    {
        while (!_pulling.Add(volume.Id))
        {
            await StepAsync();
        }

        try
        {
            if (State.Standbys is [{ IsSwitching: true } last] && last.Version == round &&
                _random.Next(4) == 0)
            {
                _isDemoted = false;
            }

            SimulatedImage own = Array.Find(_own, image => image.Id == volume.Id)!;
            CommonPoint? common = State.VolumeWithId(own.Id)!.Common;
            var copy = new DeltaCopy(
                new SimulatedCut(_images[cut.Id], knowsMarks: _random.Next(3) > 0, StepAsync),
                new SimulatedWriter(
                    own, () => State.Standbys is [var now] && now.Version == round, StepAsync),
                DeltaCopy.CoarseBytes);
            await copy.RunAsync(
                await copy.RangesAsync(
                    common?.OtherMark, common is null ? null : own.Changed(common.OwnMark),
                    () => Task.FromResult(own.Data()), default),
                default);
            return new PullResult(own.Mark, common?.OwnMark != own.Mark, 0);
        }
        finally
        {
            _ = _pulling.Remove(volume.Id);
        }
    }

    private static string IdOf(int number) => $"{number:x32}";

    private static CommandException Failure() => new(ExitCode.Failure, "it has failed");

    private void Run()
    {
        (bool isPlanned, int steps) = (_random.Next(2) == 0, _random.Next(200, 2000));
        StandbyPoint? point = null;
        for (List<Task> rounds = []; State.Standbys is [var standby]; Advance())
        {
            Require(NowMs < 100_000, "the standby does not get a point, or is not promoted");
            point = standby.Point;
            Require(standby.WholeStateIn(State) == point, "the standby has lost its point");
            Require(!_isWayBack || point is not null, "nothing keeps what the volumes held");
            Require(!_isTorn, "the volumes have held no moment since their point");
            _ = rounds.RemoveAll(round => round.IsCompleted);
            if (NowMs > steps && standby is { Point: not null, IsSwitching: false } &&
                !(isPlanned && standby.IsFirstCopy()))
            {
                _ = Apply(isPlanned ? new ChangeStandby(standby.Id, standby.Version) { Switches = true }
                    : standby.Promotion(State));
            }
            else if (rounds.Count == 0 || _random.Next(150) == 0)
            {
                rounds.Add(new StandbyRound(standby, this).RunAsync());
            }
        }

        while (_waiting.Count > 0)
        {
            Advance();
        }

        Judge(isPlanned, point!);
    }

    private void Advance()
    {
        if (!_isDemoted && _random.Next(6) == 0)
        {
            _past[HashOf(_sources)] = NowMs;
            byte[] bytes = new byte[_random.Next(8) == 0 ? SimulatedImage.Region : 4096];
            _random.NextBytes(bytes.Length == 4096 ? bytes : []);
            SimulatedImage image = _sources[_random.Next(_sources.Length)];
            image.Write(_random.Next(image.Bytes.Length / bytes.Length) * bytes.Length, bytes);
        }

        if (_waiting.TryPeek(out _, out long dueMs) && dueMs <= NowMs)
        {
            TaskCompletionSource step = _waiting.Dequeue();
            if (_random.Next(100) == 0)
            {
                _ = step.TrySetException(Failure());
            }
            else
            {
                _ = step.TrySetResult();
            }
        }

        NowMs++;
    }

    private void Judge(bool isPlanned, StandbyPoint point)
    {
        VolumeRecord[] volumes = [.. _own.Select(image => State.VolumeWithId(image.Id)!)];
        SimulatedImage[] served = [.. volumes.Zip(
            _own, (volume, image) => volume.Restore is { } back ? _images[back.Source.Snapshot] : image)];
        if (isPlanned)
        {
            Require(_isDemoted, "a planned switch has left its source writable");
            Require(IsMoment(served, long.MaxValue), "a planned switch has lost a write");
        }
        else
        {
            long sinceMs = point.IsFallback ? 0 : volumes[0].Common!.AtMs;
            Require(IsMoment(served, sinceMs), "the promoted volumes hold no such moment");
        }
    }

    // The time 0 is that of a fallback.
    private bool IsMoment(SimulatedImage[] images, long sinceMs) => sinceMs == 0 ? HashOf(images) == _ownHash
        : HashOf(images) == HashOf(_sources) || _past.GetValueOrDefault(HashOf(images), -1) >= sinceMs;

    private static int HashOf(SimulatedImage[] images)
    {
        HashCode hash = default;
        Array.ForEach(images, image => hash.AddBytes(image.Bytes));
        return hash.ToHashCode();
    }

    private static void Require(bool holds, string harm)
    {
        if (!holds)
        {
            throw new ControlHarmException(harm);
        }
    }

    private string Keep(SimulatedImage image)
    {
        string id = IdOf(100 + _images.Count);
        _images[id] = image.Copy();
        return id;
    }

    private Task StepAsync()
    {
        TaskCompletionSource step = new();
        _waiting.Enqueue(step, NowMs + _random.Next(_random.Next(40) == 0 ? 300 : 3));
        return step.Task;
    }

    private ulong Apply(ClusterCommand command)
    {
        (State, CommandAnswer answer) = ClusterMachine.Apply(State, command);
        return answer.Status == CommandStatus.Done ? answer.Revision
            : throw new CommandException(ExitCode.Busy, answer.Problem!);
    }
}
