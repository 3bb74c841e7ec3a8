using Ublk.Replication.Meters;
using Ublk.Replication.Store;
using Ublk.Uring;

namespace Ublk.Replication.Runtime;

/// <content>Status reporting.</content>
internal sealed partial class ReplicaDriver
{
    private const long LateNs = 100_000_000;

    private long _recordBeganAt;

    /// <summary>Whether its disk has left an operation unanswered for so long that it may hang.</summary>
    public bool IsLate
    {
        get
        {
            long limit = _loop.RoundNs - LateNs;
            return _image.HasWaitedSince(limit) || _checksums?.HasWaitedSince(limit) == true ||
                (_metadataInFlight > 0 && _recordBeganAt < limit);
        }
    }

    /// <summary>Whether it has failed, and recorded that if possible; only reopening helps.</summary>
    public bool IsLost => Machine.IsDead || (Machine.HasFailed &&
        (Machine.State.Condition & ReplicaCondition.Failed) != ReplicaCondition.Sound);

    /// <summary>Whether it has no I/O in flight and no work on other threads.</summary>
    public bool IsQuiet => _image.InFlightCount == 0 && _checksums is not { InFlightCount: > 0 } &&
        _metadataInFlight == 0 && _elsewhere == 0 && !HoldsCopies && _cuts.TrueForAll(cut => cut.IsQuiet);

    /// <summary>Its image, to look for holes in.</summary>
    public BlockImage Image => _files.Image;

    /// <summary>The first error that the kernel returned, −errno; 0 for none.</summary>
    public int FirstError { get; private set; }

    DiskImpairment? IReplicaImageOwner.Impairment => _home.Impairment;

    DiskMeter IReplicaImageOwner.Meter => _home.Meter;

    long IReplicaImageOwner.SizeBytes => Machine.State.SizeBytes;

    /// <summary>The machine's state, for diagnosing a failure.</summary>
    public string Describe() =>
        $"{OperationCount} operations, A {Machine.Applied}, D {Machine.Durable}, C {Machine.Committed}, " +
        $"promise {Machine.Promise.Epoch}, history {Machine.State.History.Last}, missing " +
        $"{Machine.State.Missing.Count}, intents {Machine.State.Intents.Count}, " +
        $"{Machine.State.Condition}, idle {Machine.IsIdle}, dead {Machine.IsDead}, failed " +
        $"{Machine.HasFailed}, stopped {IsStopped}, {_image.InFlightCount} under way, " +
        $"{_payloads.Count} payload blocks";

    /// <summary>Adds the cause to the text of a failure, which the state machines do not know.</summary>
    public string WithCause(string problem) => ReplicaFaults.Of(FirstError).Explain(problem);

    private void NoteError(int result) => FirstError = FirstError == 0 && result < 0 ? result : FirstError;
}
