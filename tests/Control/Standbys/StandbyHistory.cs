using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Tests.Control.Standbys;

/// <summary>
/// A group of two volumes follows a source that is being written. Rounds overlap, as those of several leaders
/// do, and any step may fail before or after its effect. A promotion ends the history.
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

        _ = Apply(new BeginStandby(
            new()
            {
                Id = IdOf(5), Access = "", SourceCluster = "", Policy = new(Keep: 1, KeepHourly: 0),
                Members = [.. _own.Zip(_sources, (own, source) => new StandbyMember(own.Id, source.Id, ""))],
            },
            [null, null]));
    }

    public ClusterState State { get; private set; }

    public long NowMs { get; private set; }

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

    public async Task DemoteSourcesAsync()
    {
        await StepAsync();
        _isDemoted = true;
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
        for (List<Task> rounds = []; State.Standbys is [var standby]; Advance())
        {
            Require(NowMs < 100_000, "the standby does not get a point, or is not promoted");
            Require(standby.WholePointIn(State) == standby.Point, "the standby has lost its point");
            Require(!_isTorn, "the volumes have held no moment since their point");
            _ = rounds.RemoveAll(round => round.IsCompleted);
            if (NowMs > steps && standby is { Point: not null, IsSwitching: false })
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

        Judge(isPlanned);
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
            _ = _random.Next(100) == 0 ? step.TrySetException(Failure()) : step.TrySetResult();
        }

        NowMs++;
    }

    private void Judge(bool isPlanned)
    {
        VolumeRecord[] volumes = [.. _own.Select(image => State.VolumeWithId(image.Id)!)];
        SimulatedImage[] served = [.. volumes.Zip(
            _own, (volume, image) => volume.Restore is { } back ? _images[back.Source.Snapshot] : image)];
        Require(
            IsMoment(served, isPlanned ? long.MaxValue : volumes[0].Common!.AtMs),
            isPlanned ? "a planned switch has lost a write" : "the promoted volumes hold no such moment");
    }

    private bool IsMoment(SimulatedImage[] images, long sinceMs) =>
        HashOf(images) == HashOf(_sources) || _past.GetValueOrDefault(HashOf(images), -1) >= sinceMs;

    private static int HashOf(SimulatedImage[] images)
    {
        HashCode hash = default;
        Array.ForEach(images, image => hash.AddBytes(image.Bytes));
        return hash.ToHashCode();
    }

    private static void Require(bool holds, string harm) =>
        _ = holds ? true : throw new ControlHarmException(harm);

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
