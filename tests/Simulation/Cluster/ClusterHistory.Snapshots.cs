using Ublk.Replication.Replica;
using Ublk.Replication.Snapshots;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Snapshots;
using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>Snapshots at any time, of any replica, asked of any writer that believes it serves.</content>
internal sealed partial class ClusterHistory
{
    private const int MostCuts = 40, MostAttempts = 10;
    private const long HoldNs = 150 * LatencyModel.Millisecond;

    private readonly List<SimulatedCut> _cuts = [];
    private readonly HashSet<SimulatedCut> _confirmed = [];
    private SnapshotJudge? _snapshots;

    private SnapshotJudge Snapshots => _snapshots ??= new SnapshotJudge(_world);

    /// <summary>The position that the writer gives a snapshot, once it has its lease.</summary>
    public StreamPoint Position()
    {
        Until(() => _writer is not null && PositionOf(_writer) is not null);
        return PositionOf(Writer)!.Value;
    }

    /// <summary>Begins a cut.</summary>
    /// <param name="after">The earliest position; null asks the writer.</param>
    /// <param name="roomBytes">The room of its side file.</param>
    public SimulatedCut BeginCut(int place, StreamPoint? after = null, long roomBytes = long.MaxValue)
    {
        StreamPoint position = after ?? Position();
        return BeginCut(Writer, _hosts[place], position, roomBytes);
    }

    /// <summary>Takes a snapshot, and judges it.</summary>
    /// <param name="roomBytes">The room of its side file.</param>
    public SimulatedCut Snapshot(int place, long roomBytes = long.MaxValue)
    {
        SimulatedCut cut = TrySnapshot(place, roomBytes);
        Expect(cut.IsOpen && IsConfirmed(cut), $"replica {place} takes a snapshot: {cut.Cut.Problem}");
        return cut;
    }

    /// <summary>Whether a cut has become a snapshot.</summary>
    public bool IsConfirmed(SimulatedCut cut) => _confirmed.Contains(cut);

    /// <summary>Reads and judges a whole cut, unless it is dropped.</summary>
    public void ReadAll(SimulatedCut cut)
    {
        for (long at = 0; cut.IsOpen && at < cut.Table.SizeBytes; at += StoreFormat.RegionBytes)
        {
            cut.Read(at, StoreFormat.GrainsPerRegion);
            Until(() => cut.ReadCount == 0 || cut.IsGone);
        }
    }

    private static bool IsAwake(SimulatedNode node) => node is { IsRunning: true, IsFrozen: false };

    private SimulatedCut TrySnapshot(int place, long roomBytes)
    {
        SimulatedCut cut = BeginCut(place, roomBytes: roomBytes);
        Until(() => IsConfirmed(cut) || cut.IsOver || cut.Writer.IsOver);
        ReadAll(cut);
        return cut;
    }

    private StreamPoint? PositionOf(PrimaryHost writer)
    {
        if (writer.Stream?.HasBegun != true ||
            writer.Machine.Volume!.PositionAt(writer.Node.Clock.Now) is not { } sequence)
        {
            return null;
        }

        ulong epoch = writer.Options.Epoch.Value;
        Expect(
            sequence >= writer.Machine.Volume.Acknowledged && epoch >= _world.Watch.HighestServed,
            "a snapshot holds all that was acknowledged before its request");
        return new StreamPoint(epoch, sequence);
    }

    private SimulatedCut BeginCut(PrimaryHost writer, ReplicaHost replica, StreamPoint after, long roomBytes)
    {
        var cut = new SimulatedCut(_world, _random.Fork(), writer, replica, after, roomBytes);
        _cuts.Add(cut);
        Confirm(cut);
        return cut;
    }

    private void Confirm(SimulatedCut cut) => _world.Clock.After(5 * LatencyModel.Millisecond, () =>
    {
        if (cut.IsOver || cut.Writer.IsOver)
        {
            return;
        }

        if (cut.IsOpen && cut.Writer.Machine.Volume!.IsDurable(cut.Cut.Point.Sequence))
        {
            _ = _confirmed.Add(cut);
            Snapshots.Add(cut);
        }
        else
        {
            Confirm(cut);
        }
    });

    private void PlanSnapshot()
    {
        long pace =
            Math.Min(_options.MaxFaultPauseNs, 4 * _options.Workload.MaxPauseNs + LatencyModel.Millisecond);
        _world.Clock.After(_random.Below(_random.Chance(500) ? pace : 2 * _options.MaxFaultPauseNs), () =>
        {
            if (_isCalm || _cuts.Count >= MostCuts)
            {
                return;
            }

            if (_primaries.Count > 0 && _primaries[_random.Below(_primaries.Count)] is var writer &&
                IsAwake(writer.Node) && PositionOf(writer) is { } position)
            {
                Request(writer, position, holds: _random.Chance(200));
            }

            PlanSnapshot();
        });
    }

    // The request reaches the replica at once, or so late that anything may have happened.
    private void Request(PrimaryHost writer, StreamPoint position, bool holds)
    {
        long heldUntil = holds ? writer.Node.Clock.Now + HoldNs : long.MinValue;
        ReplicaHost replica = _hosts[_random.Below(_hosts.Count)];
        if (holds)
        {
            writer.Hold(heldUntil);
        }

        long latest = _random.Chance(800) ? LatencyModel.Millisecond : _options.OutageNs;
        _world.Clock.After(_random.Below(latest), () =>
        {
            if (_isCalm || replica.Machine is null || !IsAwake(replica.Node))
            {
                return;
            }

            long room = _random.Chance(150) ? _random.Below(8) * StoreFormat.GrainBytes : long.MaxValue;
            SimulatedCut cut = BeginCut(writer, replica, position, room);
            cut.ErrorPermille = _random.Chance(150) ? 50 : 0;
            cut.SlowestNs = LatencyModel.Microsecond << _random.Between(6, 16);
            Use(cut, _random.Between(1, 40));
            if (holds && !writer.IsOver && IsAwake(writer.Node))
            {
                bool isUnwritten = writer.Machine.Volume!.Window.Next - 1 == position.Sequence;
                bool isHeld = writer.HeldUntil == heldUntil && writer.Node.Clock.Now < heldUntil;
                Expect(isUnwritten || !isHeld, "a held writer gives out no sequence");
                Expect(!isUnwritten || cut.IsOver || cut.Cut.Point == position, "a held volume is cut there");
                writer.Hold(long.MinValue);
            }
        });
    }

    private void Use(SimulatedCut cut, int reads)
    {
        long longest = _random.Chance(500) ? LatencyModel.Millisecond : _options.MaxFaultPauseNs / 4;
        _world.Clock.After(_random.Below(longest), () =>
        {
            if (_isCalm || cut.IsOver)
            {
                return;
            }

            if (IsAwake(cut.Replica.Node) && reads <= 0 && _cuts.Count(one => one.IsOpen) > 2)
            {
                cut.Drop();
            }
            else if (IsAwake(cut.Replica.Node) && cut.IsOpen && cut.ReadCount < 2)
            {
                long grain = _random.Below(cut.Table.SizeBytes / StoreFormat.GrainBytes);
                cut.Read(grain * StoreFormat.GrainBytes, _random.Between(1, StoreFormat.GrainsPerRegion));
            }

            if (reads > 0)
            {
                Use(cut, reads - 1);
            }
        });
    }

    // Without faults every member takes a snapshot. Then nothing of any cut may be left (B6).
    private void EndSnapshots()
    {
        Until(() => _cuts.TrueForAll(cut => cut.IsGone || cut.Cut.Stage != CutStage.Draining));
        foreach (SimulatedCut cut in _cuts.ToArray())
        {
            ReadAll(cut);
            cut.Drop();
        }

        foreach (int place in Newest.Configuration.Members)
        {
            // A node may still want the volume from the time of the faults, and a disk is as slow as ever.
            bool isTaken = false;
            for (int attempt = 0; !isTaken; attempt++)
            {
                Expect(attempt < MostAttempts, $"replica {place} takes a snapshot");
                if (attempt > 0)
                {
                    // A refusal takes no time, and the writer may have yet to learn that a connection ended.
                    Pass(attempt * 100);
                }

                RunUntil(() => IsQuiet, EndLimitNs, mustCome: true);
                SimulatedCut cut = TrySnapshot(place, long.MaxValue);
                isTaken = cut.IsOpen && IsConfirmed(cut);
                cut.Drop();
            }
        }

        RunUntil(() => IsQuiet && _cuts.TrueForAll(cut => cut.IsOver), EndLimitNs, mustCome: true);
    }
}
