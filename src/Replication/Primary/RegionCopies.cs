using Ublk.Replication.Changes;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Runs a few region copies at once, and matches replies to their requests. A piece that is pushed to several
/// replicas is released when the last of them has it.
/// </summary>
internal sealed class RegionCopies
{
    private readonly IPrimaryEffects _effects;
    private readonly Epoch _epoch;
    private readonly Dictionary<uint, RegionQuery> _questions = [];
    private readonly List<RegionCopy> _current = [];
    private readonly RequestIds _ids;
    private readonly PushLine _pushes;
    private bool _isBeginning;

    /// <summary>Starts with nothing in flight.</summary>
    public RegionCopies(PrimaryOptions options, RequestIds ids, IPrimaryEffects effects)
    {
        _epoch = options.Epoch;
        _ids = ids;
        _effects = effects;
        _pushes = new PushLine(effects, _questions.ContainsKey);
    }

    private enum QuestionKind : byte
    {
        Changes,
        Digests,
        Blocks,
        Overlay,
        Push,
    }

    /// <summary>The clock, as of this event.</summary>
    public long Now { get => Turns.Now; set => Turns.Now = value; }

    public CopyTurns Turns { get; init; } = new(network: null);

    /// <summary>The next copy, given the number in flight; null if none may begin now.</summary>
    public required Func<int, RegionCopy?> Next { get; init; }

    /// <summary>The stream's position; none before the stream exists.</summary>
    public required Func<Sequence> Position { get; init; }

    /// <summary>Replicas besides the targets that may have a block that the source cannot read.</summary>
    public required Func<ReplicaMask> Others { get; init; }

    /// <summary>The replicas that could be the source of a copy just as well.</summary>
    public Func<RegionCopy, ReplicaMask> Equivalents { get; init; } = _ => default;

    /// <summary>Whether source and targets have applied every operation on a region.</summary>
    public Predicate<RegionCopy> IsAtRest { get; init; } = _ => false;

    /// <summary>Whether no host waits for the copies, so that they may yield to other volumes.</summary>
    public Func<bool> IsBackground { get; init; } = () => false;

    /// <summary>Called with every region that is done.</summary>
    public required Action<RegionCopy> OnDone { get; init; }

    /// <summary>Called when a replica could not answer.</summary>
    public required Action<RegionCopy, int, AnswerStatus> OnFailed { get; init; }

    /// <summary>Whether none is in flight.</summary>
    public bool IsIdle => _current.Count == 0;

    /// <inheritdoc cref="PushLine.IsInFlight"/>
    public bool HasPieceInFlight(int place, int region) => _pushes.IsInFlight(place, region);

    /// <summary>Whether a region is being copied.</summary>
    public bool IsCopying(int region) => _current.Exists(copy => copy.Region == region);

    /// <summary>Starts as many copies as are allowed now.</summary>
    public void Begin()
    {
        if (_isBeginning)
        {
            return; // Re-entered by a copy that had nothing to do; the loop below continues.
        }

        _isBeginning = true;
        while (Next(_current.Count) is { } copy)
        {
            _current.Add(copy);
            copy.Continue();
        }

        _isBeginning = false;
    }

    /// <summary>A request waits for some regions, so their copies do not yield any more.</summary>
    public void Hurry(int firstRegion, int lastRegion)
    {
        foreach (RegionCopy copy in _current)
        {
            copy.IsUrgent |= copy.Region >= firstRegion && copy.Region <= lastRegion;
        }
    }

    /// <summary>The replicas with a reply outstanding for at least the given time.</summary>
    /// <param name="limitNs">How long, in nanoseconds.</param>
    public ReplicaMask SilentFor(long limitNs)
    {
        ReplicaMask silent = default;
        foreach (RegionQuery question in _questions.Values)
        {
            silent = question.AskedAt <= Now - limitNs ? silent.With(question.Place) : silent;
        }

        return silent;
    }

    /// <summary>A replica is gone: copies to it are forgotten, those from it have failed.</summary>
    public void Drop(int place)
    {
        _pushes.Drop(place);
        foreach (RegionCopy copy in _current.FindAll(copy => Needs(copy, place)))
        {
            Fail(copy, place, AnswerStatus.NotCurrent);
        }
    }

    /// <summary>Forgets everything.</summary>
    public void Clear()
    {
        foreach (RegionQuery question in _questions.Values)
        {
            question.Piece?.Release(_effects);
        }

        _questions.Clear();
        _current.Clear();
    }

    /// <summary>Handles a replica's list of changed blocks.</summary>
    public void OnChanges(int place, in ChangedBlocks changes)
    {
        if (TryTake(changes.Id, place, QuestionKind.Changes, out RegionQuery question))
        {
            question.Copy.Changes!.OnAnswer(question.Copy, place, changes);
        }
    }

    /// <summary>Handles received digests.</summary>
    public void OnDigests(int place, in Digests digests, in IoBuffer payload, BlockSet unverified)
    {
        if (TryTake(digests.Id, place, QuestionKind.Digests, out RegionQuery question))
        {
            bool isUnreadable =
                digests.Status == AnswerStatus.IoError && !question.Copy.MustBeRead(place);
            if (digests.Status == AnswerStatus.Ok || isUnreadable)
            {
                question.Copy.OnDigests(place, digests.Issued.Value, payload.Span, unverified);
            }
            else
            {
                Fail(question.Copy, place, digests.Status);
            }
        }
    }

    /// <summary>Handles received blocks; more may follow for the same request.</summary>
    public void OnChunk(int place, in CopyChunk chunk, in IoBuffer payload)
    {
        bool isKnown = _questions.TryGetValue(chunk.Id.Value, out RegionQuery question) &&
            question.Place == place && question.Kind == QuestionKind.Blocks;
        if (isKnown && chunk.Status == AnswerStatus.Ok)
        {
            question.Copy.OnChunk(chunk, payload);
            return;
        }

        if (chunk.PayloadBytes > 0)
        {
            _effects.ReleasePayload(payload);
        }

        if (isKnown && question.Copy.Rescuer == place)
        {
            question.Copy.OnNotRescued(chunk.Status);
        }
        else if (isKnown && !question.Copy.TryWithoutAll(chunk.Status))
        {
            Fail(question.Copy, place, chunk.Status);
        }
    }

    /// <summary>Handles the data of an overlay: an operation that the source lacks.</summary>
    public void OnRead(int place, in ReadReply reply, in IoBuffer payload)
    {
        bool isKnown = TryTake(reply.Id, place, QuestionKind.Overlay, out RegionQuery question);
        if (isKnown && reply.Status == AnswerStatus.Ok)
        {
            question.Copy.OnOverlay(reply, payload);
            return;
        }

        if (reply.PayloadBytes > 0)
        {
            _effects.ReleasePayload(payload);
        }

        if (isKnown && reply.Status == AnswerStatus.Corrupt)
        {
            question.Copy.OnCorruptOverlay();
        }
        else if (isKnown)
        {
            Fail(question.Copy, place, reply.Status);
        }
    }

    /// <summary>A replica has a piece that was pushed, or could not take it.</summary>
    public void OnCopied(int place, in Copied copied)
    {
        _pushes.OnAnswered(place, copied.Id.Value);
        if (TryTake(copied.Id, place, QuestionKind.Push, out RegionQuery question))
        {
            question.Piece?.Release(_effects);
            if (copied.Status == AnswerStatus.Ok)
            {
                question.Copy.OnCopied();
            }
            else
            {
                Fail(question.Copy, place, copied.Status);
            }
        }
    }

    internal void AskChanges(RegionCopy copy, int place, Sequence since) => _effects.Send(
        place,
        new ChangesRequest(_epoch, Ask(copy, place, QuestionKind.Changes), copy.Region, since, Position()));

    internal void AskDigests(
        RegionCopy copy, int place, Sequence position, long offsetBytes, int lengthBytes) => _effects.Send(
        place, new DigestsRequest(
            _epoch, Ask(copy, place, QuestionKind.Digests), offsetBytes, lengthBytes,
            MessageLimits.CopyBlockBytes, position));

    internal void NoteDifference(RegionCopy copy, int place) => _effects.StillDiffers(place, copy.Region);

    internal void NoteLost(RegionCopy copy, long offsetBytes) =>
        _effects.BlockLost(copy.Source, offsetBytes);

    internal void AskBlocks(RegionCopy copy, int place, BlockSet wanted)
    {
        copy.BlocksQuestion = Ask(copy, place, QuestionKind.Blocks);
        StreamMessages.AskBlocks(
            _effects, place,
            new CopyRequest(_epoch, copy.BlocksQuestion, copy.OffsetBytes, copy.LengthBytes), wanted);
    }

    internal void AskOverlay(RegionCopy copy, Overlay overlay, int source) => _effects.Send(source, new Read(
        _epoch, Ask(copy, source, QuestionKind.Overlay), overlay.OffsetBytes, overlay.LengthBytes,
        Sequence.None));

    /// <summary>Pushes a piece.</summary>
    /// <returns>The number of recipients.</returns>
    internal int Push(RegionCopy copy, in CopyChunk chunk, in IoBuffer payload, ReplicaMask to)
    {
        bool hasBytes = chunk.PayloadBytes > 0;
        if (to.IsEmpty)
        {
            if (hasBytes)
            {
                _effects.ReleasePayload(payload);
            }

            return 0;
        }

        var piece = hasBytes ? new Piece(payload, to.Count) : null;
        foreach (int place in to)
        {
            RequestId id = Ask(copy, place, QuestionKind.Push, piece);
            _pushes.Add(place, chunk with { Epoch = _epoch, Id = id }, payload);
        }

        return to.Count;
    }

    internal void EndBlocks(RegionCopy copy) => _ = _questions.Remove(copy.BlocksQuestion.Value);

    internal void Finish(RegionCopy copy)
    {
        foreach (int place in copy.Targets.With(copy.Source))
        {
            StreamMessages.Agree(_effects, place, _epoch, copy.Region, copy.UnverifiedAt(place));
        }

        _ = _current.Remove(copy);
        OnDone(copy);
        Begin();
    }

    internal void Fail(RegionCopy copy, int place, AnswerStatus status)
    {
        var asked = _questions.Where(one => one.Value.Copy == copy).ToArray();
        foreach ((uint id, RegionQuery question) in asked)
        {
            question.Piece?.Release(_effects);
            _ = _questions.Remove(id);
        }

        _ = _current.Remove(copy);
        Turns.End(copy);
        OnFailed(copy, place, status);
        Begin();
    }

    private static bool Needs(RegionCopy copy, int place) =>
        copy.MustBeRead(place) || copy.Targets.Has(place) || copy.Rescuer == place;

    private RequestId Ask(RegionCopy copy, int place, QuestionKind kind, Piece? piece = null)
    {
        RequestId id = IsBackground() ? _ids.NextBackground() : _ids.Next();
        _questions.Add(id.Value, new RegionQuery(copy, place, kind, piece, Now));
        return id;
    }

    private bool TryTake(RequestId id, int place, QuestionKind kind, out RegionQuery question)
    {
        bool isKnown = _questions.TryGetValue(id.Value, out question) && question.Place == place &&
            question.Kind == kind;
        return isKnown && _questions.Remove(id.Value);
    }

    private readonly record struct RegionQuery(
        RegionCopy Copy, int Place, QuestionKind Kind, Piece? Piece, long AskedAt);

    // The bytes of one push.
    private sealed class Piece(IoBuffer payload, int holders)
    {
        private int _holders = holders;

        public void Release(IPrimaryEffects effects)
        {
            if (--_holders == 0)
            {
                effects.ReleasePayload(payload);
            }
        }
    }
}
