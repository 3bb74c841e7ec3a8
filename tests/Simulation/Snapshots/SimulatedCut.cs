using System.Runtime.InteropServices;
using Ublk.Replication.Replica;
using Ublk.Replication.Snapshots;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Cluster;
using Ublk.Tests.Simulation.Judge;
using Ublk.Tests.Simulation.World;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Tests.Simulation.Snapshots;

/// <summary>
/// A production cut with a simulated side file. Whatever it gives a reader is held against the writer's
/// stream (invariants B1 and B2 of docs/internals/replication.md).
/// </summary>
internal sealed class SimulatedCut : ICutEffects
{
    private const int Grain = StoreFormat.GrainBytes;

    private readonly ClusterWorld _world;
    private readonly SimulationRandom _random;
    private readonly ReplicaMachine _machine;
    private readonly Dictionary<long, byte[]> _side = [];
    private ulong[]? _expected;
    private int _sideInFlight;

    /// <summary>Begins a cut on a running replica.</summary>
    public SimulatedCut(
        ClusterWorld world, SimulationRandom random, PrimaryHost writer, ReplicaHost replica,
        StreamPoint after, long roomBytes)
    {
        (_world, _random, Writer, Replica, _machine) = (world, random, writer, replica, replica.Machine!);
        Cut = new Cut
        {
            Effects = this, RoomBytes = roomBytes, Scratch = world.Memory.Rent(random.Between(1, 4) * Grain),
        };
        _machine.Begin(Cut, after, replica.Node.Clock.Now);
        ClusterHistory.Expect(Cut.Point.Sequence >= after.Sequence, "a cut is not before its request");
    }

    public Cut Cut { get; }

    public PrimaryHost Writer { get; }

    public ReplicaHost Replica { get; }

    /// <summary>How often the side file fails, in a thousand.</summary>
    public int ErrorPermille { get; set; }

    /// <summary>The longest time that the side file takes.</summary>
    public long SlowestNs { get; set; } = LatencyModel.Millisecond;

    /// <summary>Reads in flight.</summary>
    public int ReadCount { get; private set; }

    /// <summary>Whether the process that began it has ended.</summary>
    public bool IsGone => Replica.Machine != _machine;

    public bool IsOpen => !IsGone && Cut.Stage == CutStage.Open;

    public bool IsOver => IsGone || Cut.Stage == CutStage.Ended;

    public ChangeTable Table => Cut.Overlay!.Table;

    /// <summary>The volume at its position.</summary>
    public ulong[] Expected => _expected ??= Writer.Stream!.At(Cut.Point.Sequence, Table.SizeBytes);

    /// <summary>Begins to read some grains, and judges the result.</summary>
    public void Read(long offsetBytes, int grains)
    {
        IoBuffer buffer = _world.Memory.Rent((int)Math.Min(grains * Grain, Table.SizeBytes - offsetBytes));
        ReadCount++;
        Cut.Overlay!.Read(offsetBytes, buffer, isRead =>
        {
            ReadCount--;
            if (isRead)
            {
                Judge(offsetBytes, buffer.Span);
            }

            _world.Memory.Return(buffer);
        });
    }

    public void Drop()
    {
        if (!IsGone)
        {
            _machine.Drop(Cut, "it was closed");
        }
    }

    void ICutEffects.WriteSide(long offsetBytes, in IoBuffer bytes, Action<int> ended)
    {
        ClusterHistory.Expect(offsetBytes + Grain <= Cut.RoomBytes, "a side file keeps within its room");
        IoBuffer written = bytes;
        Later(() => _side.Add(offsetBytes, written.Span.ToArray()), ended);
    }

    void ICutEffects.ReadSide(long offsetBytes, in IoBuffer buffer, Action<int> ended)
    {
        IoBuffer read = buffer;
        Later(() => _side[offsetBytes].CopyTo(read.Span), ended);
    }

    void ICutEffects.FindHoles(RegionRuns regions, Action<RegionRuns> ended)
    {
        RegionRuns holes = RegionRuns.None;
        Later(() => holes = Replica.HolesAmong(regions), _ => ended(holes));
    }

    void ICutEffects.OnStageChanged()
    {
        _world.Note($"replica {Replica.Place}: cut at {Cut.Point} is {Cut.Stage} {Cut.Problem}");
        if (Cut.Stage == CutStage.Ended)
        {
            ClusterHistory.Expect(_sideInFlight == 0 && ReadCount == 0, "a cut ends after its I/O");
            _world.Memory.Return(Cut.Scratch);
        }
    }

    private void Later(Action transfer, Action<int> ended)
    {
        _sideInFlight++;
        Replica.Node.After(_random.Below(SlowestNs), () =>
        {
            if (!IsGone)
            {
                _sideInFlight--;
                bool fails = _random.Chance(ErrorPermille);
                if (!fails)
                {
                    transfer();
                }

                ended(fails ? -Errno.ENOSPC : 0);
            }
        });
    }

    private void Judge(long offsetBytes, ReadOnlySpan<byte> bytes)
    {
        int blockBytes = _world.Options.BlockBytes;
        for (int at = 0; at < bytes.Length; at += blockBytes)
        {
            ReadOnlySpan<ulong> words = MemoryMarshal.Cast<byte, ulong>(bytes.Slice(at, blockBytes));
            ref ulong expected = ref Expected[(offsetBytes + at) / blockBytes];
            expected = expected == StreamLog.Unknown ? words[0] : expected;
            if (words.IndexOfAnyExcept(expected) is >= 0 and var wrong)
            {
                throw new HistoryException(
                    $"the cut of replica {Replica.Place} at {Cut.Point} has {words[wrong]:x} at " +
                    $"{offsetBytes + at}, where the volume had {expected:x}");
            }
        }
    }
}
