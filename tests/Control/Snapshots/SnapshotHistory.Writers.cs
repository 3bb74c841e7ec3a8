using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Snapshots;

namespace Ublk.Tests.Control.Snapshots;

/// <content>What writers do: they serve a host, a cut, or a restore.</content>
internal sealed partial class SnapshotHistory
{
    private Writer? _writer;

    // What a reader must see: the host's last write, or the snapshot of the last rollback that has begun.
    private ulong[] _expected;
    private ulong[] _former = [];
    private Writer? _restoring;
    private bool _isCalm;
    private bool _isNested;
    private int _rollbacks;

    private static bool Has(Contents contents, ulong[] words) =>
        contents.Words.Select((word, block) => word == words.ElementAtOrDefault(block)).All(isSame => isSame);

    private bool IsExpected(Contents contents) => Has(contents, _expected);

    private Writer? Attach(bool hasFrontend)
    {
        if (AnyOf(_world.Members.Where(one => one.IsUp)) is not { } node || !_world.Execute(
            new AttachVolume("db", node.Id, (ulong)++_ids, _world.Volume.Epoch, 0)
            {
                IsDevice = hasFrontend, TakesOver = true,
            }))
        {
            return null;
        }

        node.View = _world.State;
        _volume.Recover();
        return _writer = new Writer(node, hasFrontend, _world.Volume.Attachment!.Epoch);
    }

    // A host attaches the volume, reads it, and writes it; or the one that has it goes on, or lets it go.
    private void Use()
    {
        if (_writer is { HasFrontend: true } && !_isCalm && Chance(2))
        {
            _ = _world.Execute(new DetachVolume("db", _writer.Epoch));
            _writer = null;
        }
        else if ((_writer is { HasFrontend: true } ? _writer : Attach(hasFrontend: true)) is not null)
        {
            Expect(IsExpected(_volume.Now), "a host reads the whole snapshot, or what it has written");
            (Chance(8) ? (Action)_volume.Grow : _volume.WriteAnyBlock)();
            _volume.WriteAnyBlock();
            _expected = _volume.Now.Words;
        }
    }

    // The coordinator's own look at the metadata may be of any age, so it is left out.
    private (SnapshotRecord Record, Writer Writer)? Take()
    {
        if ((_writer ?? Attach(hasFrontend: false)) is not { } writer)
        {
            return null;
        }

        // A writer that has not heard of a rollback yet may cut what was before it.
        bool isWhole = IsExpected(_volume.Now) || (!_world.Volume.IsComplete && Has(_volume.Now, _former));
        List<(SimulatedNode Node, Contents Cut)> cuts = [];
        foreach (SimulatedNode node in _world.Members.Where(one => one.Works && !Chance(8)).ToArray())
        {
            // The hold has ended before this replica was asked.
            if (writer.HasFrontend && Chance(6))
            {
                _volume.WriteAnyBlock();
                _expected = _volume.Now.Words;
            }

            cuts.Add((node, _volume.Now));
        }

        var equal = CutAgreement.AtOnePoint(cuts, one => new StreamPoint(writer.Epoch, one.Cut.Sequence));
        if (Chance(3))
        {
            Restore();
            writer.Node.View = _world.State;
        }

        if (equal.Length == 0 || _writer != writer ||
            !writer.Node.View.Volumes[0].MayBeCut(writer.HasRestored))
        {
            return null;
        }

        Expect(isWhole, "no cut shows a half");
        Contents truth = equal[0].Cut;

        // One image of several may have rotted.
        if (equal.Length > 1 && Chance(6))
        {
            int rotten = _random.Next(equal.Length);
            equal[rotten].Cut = equal[rotten].Cut with { Words = [ulong.MaxValue, .. truth.Words[1..]] };
        }

        return Keep(truth, CutAgreement.OfOneDigest(equal, one => one.Cut.Digest)) is { } record
            ? (record, writer) : null;
    }

    private SnapshotRecord? Keep(Contents truth, (SimulatedNode Node, Contents Cut)[] cuts)
    {
        var record = new SnapshotRecord
        {
            Id = NextId(), Name = $"s{_ids}", TakenAt = DateTimeOffset.UnixEpoch.AddSeconds(_ids), Mark = "",
            SizeBytes = truth.SizeBytes, Digest = truth.Digest,
            Copies = [.. cuts.Select(one => new CopyPlace(one.Node.Id, one.Node.Id))],
        };
        _taken[record.Id] = truth;
        foreach ((SimulatedNode node, Contents cut) in cuts)
        {
            node.Copies.Add(new SimulatedCopy(record, node.Id, cut) { IsNew = true });
            _ = _world.Step(node) && _world.Step(node);
        }

        // The command fails in its last step, or its coordinator dies.
        if (Chance(8))
        {
            _ = _discarded.Add(record.Id);
            Array.ForEach(cuts, one => one.Node.Copies.RemoveAll(copy => copy.Record == record));
        }
        else if (!Chance(8) &&
            _world.Execute(new RecordSnapshots([new(SnapshotWorld.VolumeId, record)], IsAdoption: false)))
        {
            _ = record.IsSafe(_world.State, _world.Volume) && _confirmed.Add(record.Id);
            return record;
        }

        return null;
    }

    private void RollBack()
    {
        if (AnyOf(_world.Volume.Snapshots) is not { } target)
        {
            return;
        }

        var undo = _world.Volume.IsComplete && !Chance(3) ? Take() : null;
        for (int more = _random.Next(-4, 3); more > 0; more--)
        {
            Use();
        }

        undo = undo is { Writer.HasFrontend: false } ? undo : null;
        var restore = new RestoreRecord(NextId(), new(SnapshotWorld.VolumeId, target.Id), target.Name);
        _former = _world.Volume.IsComplete ? _expected : _former;
        if (_world.Execute(new BeginRollback([new(restore, undo?.Writer.Epoch)])))
        {
            Expect(undo is null || IsExpected(_taken[undo.Value.Record.Id]),
                "the undo has what the rollback replaces");
            _expected = _taken[target.Id].Words;
        }
    }

    private void Restore()
    {
        if (_restoring is not null || _world.Volume.Restore is not { } record ||
            _world.Readable(_world.State, record.Source.Snapshot) is not { } source ||
            (_writer ?? Attach(hasFrontend: false)) is not { } writer)
        {
            return;
        }

        (_restoring, writer.Node.View) = (writer, _world.State);
        var restore = new VolumeRestore(source.Contents, _volume);
        Task run = RunAsync();
        _restoring = null;
        Expect(run.IsCompleted, "the history runs on one thread");
        if (run.Exception?.InnerExceptions.FirstOrDefault(one => one is not IOException) is { } harm)
        {
            throw harm;
        }

        if (run.IsCompletedSuccessfully && (_isCalm || !Chance(8)) &&
            _world.Execute(new EndRestore(record.Id, null)))
        {
            _rollbacks++;
        }

        // A replica that is newer than the snapshot cannot tell what has changed.
        async Task RunAsync() => await restore.RunAsync(
            await restore.RangesAsync(
                Chance(4) ? _volume.Now with { Versions = null } : _volume.Now, default), default);
    }

    // Anything may happen between two requests of a restore.
    private void BeforeRequest()
    {
        if (!_isCalm && !_isNested)
        {
            _isNested = true;
            for (int more = _random.Next(-2, 3); more > 0; more--)
            {
                Step();
            }

            _isNested = false;
        }

        _restoring!.HasRestored = _writer == _restoring
            ? true : throw new IOException("the writer has ended");
    }

    private sealed record Writer(SimulatedNode Node, bool HasFrontend, ulong Epoch)
    {
        public bool HasRestored { get; set; }
    }
}
