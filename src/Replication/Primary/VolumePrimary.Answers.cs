using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <content>Dispatches the replicas' replies.</content>
public sealed partial class VolumePrimary
{
    private void OnApplied(int place, in Applied applied)
    {
        // Until its start is recorded, it replies to earlier operations, which the start makes uncertain.
        bool isOfBefore = _admissions.IsJoining(place);
        if (applied.Epoch == _options.Epoch && !isOfBefore)
        {
            _volume?.OnApplied(
                place, applied.Sequence.Value, StreamMessages.StatusOf(applied.Status),
                applied.AppliedThrough.Value, applied.Durable.Value, _now);
        }
    }

    private void OnFlushed(int place, in Flushed flushed)
    {
        if (flushed.Epoch == _options.Epoch && flushed.Status == AnswerStatus.Ok)
        {
            _promotion.OnFlushed(place);
            _volume?.OnReport(place, flushed.Applied.Value, flushed.Durable.Value, _now);
        }
    }

    private void OnSynced(int place, in Synced synced)
    {
        if (synced.Epoch == _options.Epoch)
        {
            _volume?.OnSynced(place, synced.Through.Value, _now);
        }
    }

    private void OnGrant(int place, in Grant grant)
    {
        if (grant.Epoch == _options.Epoch && _volume is not null)
        {
            const long NsPerMs = 1_000_000;

            // Before a replica has recorded its start, its numbers may be of another history.
            if (!_volume.Replicas.InStream.Outside(_volume.Replicas.Knowing).Has(place))
            {
                _volume.OnReport(place, grant.Applied.Value, grant.Durable.Value, _now);
            }

            if (grant.GrantedMs > 0)
            {
                _volume.OnGrant(place, grant.SentAtNs, grant.GrantedMs * NsPerMs, _now);
            }
        }
    }

    private void OnSessionState(int place, scoped in SessionState state)
    {
        _isOpen[place] = true;
        if (state.PromisedEpoch > _options.Epoch)
        {
            Fence(state.PromisedEpoch);
        }
        else if (_volume is null)
        {
            _promotion.OnSession(place);
        }
        else
        {
            _admissions.OnState(place, state, _volume);
        }
    }

    private void OnClaim(int place, scoped in Claim claim)
    {
        if (claim.PromisedEpoch > _options.Epoch || claim.Answer == ClaimAnswer.OtherWriter)
        {
            Fence(claim.PromisedEpoch);
        }

        Answers.OnClaim(place, claim);
    }

    private void OnEpochStarted(int place, in EpochStarted started)
    {
        if (_admissions.IsJoining(place))
        {
            _admissions.OnStarted(place, started);
            return;
        }

        _promotion.OnStarted(place, started);
        if (_volume is not null && _promotion.Started.Has(place))
        {
            Admit(place); // It recorded its start after serving began.
        }
    }

    private void OnConfigured(int place, in Configured configured)
    {
        if (configured.Status != AnswerStatus.Ok)
        {
            _effects.Close(place, CloseReason.Failed, AnswerWords.NotConfigured(configured.Status));
        }
        else if (configured.Number != _membership.Newest)
        {
            _membership.Tell(place); // There is a newer one meanwhile.
        }
        else
        {
            _membership.Confirm(place);
            _promotion.OnConfigured(place);
            _admissions.OnConfigured(place);
        }
    }

    private void OnCopied(int place, in Copied copied)
    {
        if (!_admissions.TryTakeDone(place, copied))
        {
            Answers.Copies.OnCopied(place, copied);
        }
    }

    private void OnHoles(int place, scoped in Holes reply)
    {
        if (RegionRuns.Read(reply.Runs, Store.MetadataState.RegionsOf(SizeBytes)) is { } holes)
        {
            _scrubs.Whole.OnHoles(place, reply.Id, holes);
            _admissions.OnHoles(place, reply.Id, holes);
        }
        else
        {
            _effects.Close(place, CloseReason.ProtocolError, "the list of holes is invalid");
        }
    }

    private void OnReadReply(int place, in ReadReply reply, in IoBuffer payload)
    {
        if (_volume is null)
        {
            _promotion.Copies.OnRead(place, reply, payload);
        }
        else if (_reads.TryTake(place, reply, payload, out ulong read, out BlockStatus status))
        {
            _volume.OnReadEnded(read, place, status, _now);
        }
    }
}
