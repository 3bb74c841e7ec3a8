using Ublk.ControlPlane.Metadata;

namespace Ublk.Tests.Control.Snapshots;

/// <summary>
/// One seeded history of snapshots, deletions, rollbacks and faults. It checks the invariants R1 to R6 of
/// docs/internals/snapshot-design.md.
/// </summary>
internal sealed partial class SnapshotHistory
{
    private const int Steps = 120, MostSnapshots = 5;

    private readonly Random _random;
    private readonly SnapshotWorld _world;
    private readonly SimulatedVolume _volume;

    // The volume at each snapshot that any node has kept.
    private readonly Dictionary<string, Contents> _taken = new(StringComparer.Ordinal);
    private readonly HashSet<string> _confirmed = new(StringComparer.Ordinal);
    private readonly HashSet<string> _deleted = new(StringComparer.Ordinal);
    private readonly HashSet<string> _discarded = new(StringComparer.Ordinal);
    private readonly HashSet<string> _mayReturn = new(StringComparer.Ordinal);
    private IReadOnlyList<SnapshotRecord>? _remembered;

    // The disks that were lost since all nodes last had nothing to do.
    private int _losses;
    private int _ids;

    private SnapshotHistory(int seed)
    {
        _random = new Random(seed);
        _world = new SnapshotWorld(_random);
        _volume = new SimulatedVolume(_random, BeforeRequest);
        _expected = _volume.Now.Words;
    }

    /// <summary>Returns how many snapshots were confirmed, and how many rollbacks have ended.</summary>
    /// <exception cref="ControlHarmException">An invariant is violated.</exception>
    public static (int Snapshots, int Rollbacks) Run(int seed)
    {
        var history = new SnapshotHistory(seed);
        for (int step = 0; step < Steps; step++)
        {
            history.Step();
        }

        history.End();
        return (history._confirmed.Count, history._rollbacks);
    }

    private void Expect(bool isSo, string invariant)
    {
        if (!isSo)
        {
            throw new ControlHarmException(
                $"it does not hold that {invariant}; before: {string.Join(", ", _world.Trace.TakeLast(30))}");
        }
    }

    private bool Chance(int oneIn) => _random.Next(oneIn) == 0;

    private T? AnyOf<T>(IEnumerable<T> all) where T : class =>
        all.ToArray() is [_, ..] some ? some[_random.Next(some.Length)] : null;

    private string NextId() => $"{++_ids:x32}";

    private void Step()
    {
        SimulatedNode node = AnyOf(_world.Nodes.Where(one => !one.IsDestroyed))!;
        Action step = _random.Next(100) switch
        {
            < 45 => () => _ = node.IsUp && _world.Step(node),
            < 58 => () => node.View = _world.State,
            < 65 => Use,
            < 72 => TakeIfBelowLimit,
            < 75 => Delete,
            < 78 => RollBack,
            < 82 => Restore,
            < 85 => () => Crash(node),
            < 91 => () => (node.IsUp, node.IsDiskReadable) = (true, !Chance(5)),
            < 93 => () => Lose(node),
            < 95 => () => Move(node),
            < 97 => RemoveOrphans,
            < 98 => Chance(3) ? Forget : FillDisks,
            _ => Settle,
        };
        step();
        Expect(_confirmed.All(one => _deleted.Contains(one) || _world.CopiesOf(one).Any()),
            "a confirmed snapshot survives");
    }

    private void TakeIfBelowLimit()
    {
        if (_taken.Count < MostSnapshots)
        {
            _ = Take();
        }
    }

    private void Crash(SimulatedNode node)
    {
        _world.Trace.Add($"{node.Id} dies");
        (node.IsUp, node.Rest) = (false, null);
        _writer = _writer?.Node == node ? null : _writer;
    }

    // A flushed write survives the loss of W - 1 disks.
    private void Lose(SimulatedNode node)
    {
        if (_losses < _world.Volume.WholeGroup.WriteQuorum - 1 && _world.Members.Contains(node))
        {
            _losses++;
            Crash(node);
            node.IsDestroyed = true;
            node.Copies.Clear();
        }
    }

    private void Move(SimulatedNode node)
    {
        SimulatedNode leaving = _world.Members.FirstOrDefault(one => one.IsDestroyed) ?? node;
        if (_world.Members.Contains(leaving) && _world.Nodes.Count < 10)
        {
            _world.Trace.Add($"{leaving.Id} leaves");
            _world.Replace(leaving);
        }
    }

    private void RemoveOrphans()
    {
        foreach (SimulatedNode node in _world.Nodes.Except(_world.Members).Where(one => one.Works))
        {
            if (!node.Copies.Exists(
                copy => SnapshotCopies.IsStillNeeded(_world.State, _world.Volume, copy.Record.Id)))
            {
                node.Copies.Clear();
            }
        }
    }

    // All disks fill at once, and each node drops what it takes for surplus. That is as bad as any loss.
    private void FillDisks()
    {
        Settle();
        foreach (SimulatedNode node in _world.Members)
        {
            _ = node.Copies.RemoveAll(
                copy => _world.State.Snapshot(new(SnapshotWorld.VolumeId, copy.Record.Id))
                ?.IsSurplus(_world.State, _world.Volume, copy.Replica) == true);
        }

        Settle();
    }

    // The metadata is recovered from an earlier state.
    private void Forget()
    {
        if (_world.Volume.Restore is null)
        {
            Settle();
            _mayReturn.UnionWith(_deleted);
            _world.Change(volume => volume with { StoredSnapshots = _remembered });
            Settle();
        }
    }

    private void Delete()
    {
        if (AnyOf(_world.Volume.Snapshots) is { Id: var id } known &&
            _world.Execute(new DeleteSnapshot(new(SnapshotWorld.VolumeId, id))))
        {
            _ = _deleted.Add(id);

            // A replica has left before it told of its copy. Nothing asks for that, so it is adopted.
            _mayReturn.UnionWith(_world.Nodes.Except(_world.Members).SelectMany(node => node.Copies)
                .Where(copy => copy.Record.Id == id && known.Copies.All(at => at.Replica != copy.Replica))
                .Select(copy => id));
        }
    }

    // The faults end, and the nodes work until none has anything to do.
    private void Settle()
    {
        foreach (SimulatedNode lost in _world.Members.Where(one => one.IsDestroyed).ToArray())
        {
            _world.Replace(lost);
        }

        SimulatedNode[] nodes = [.. _world.Nodes.Where(one => !one.IsDestroyed)];
        Array.ForEach(nodes, node => (node.IsUp, node.IsDiskReadable) = (true, true));
        for (int round = 0, busy = 1; busy > 0; round++)
        {
            Expect(round < 200, "the nodes come to rest");
            busy = nodes.Count(node =>
            {
                node.View = _world.State;
                node.Copies.ForEach(copy => copy.IsNew = false);
                return _world.Step(node);
            });
        }

        _losses = 0;
        _remembered = Chance(2) ? _remembered : _world.Volume.StoredSnapshots;
    }

    private void End()
    {
        _isCalm = true;
        Settle();
        Restore();
        Expect(_world.Volume.Restore is null || !_confirmed.Contains(_world.Volume.Restore.Source.Snapshot),
            "a rollback ends");
        Use();
        foreach ((string id, Contents contents) in _taken)
        {
            SnapshotRecord? record = _world.Volume.AllSnapshots.FirstOrDefault(one => one.Id == id);
            Expect(_world.CopiesOf(id).All(copy => copy.Contents.Digest == contents.Digest &&
                copy.Contents.Sequence == contents.Sequence),
                "the copies of a snapshot are the volume at its position");
            bool isGone = record?.CopiesIn(_world.State).Any() != true && !_world.CopiesOf(id).Any();
            Expect(_mayReturn.Contains(id) || !_deleted.Contains(id) || isGone,
                "a deleted snapshot is gone");
            Expect(record is null || !_discarded.Contains(id), "a command that fails leaves no record");
            Expect(
                !_confirmed.Contains(id) || _deleted.Contains(id) || _world.Members.All(node =>
                    node.Copies.Exists(copy => copy.Record.Id == id) &&
                        record?.Copies.Contains(new(node.Id, node.Id)) == true),
                "each replica gets each snapshot");
        }
    }
}
