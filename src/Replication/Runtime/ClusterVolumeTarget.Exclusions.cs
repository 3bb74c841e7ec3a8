using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire;

namespace Ublk.Replication.Runtime;

/// <content>Carries the writer's exclusions to the cluster metadata, and its decisions back.</content>
public sealed partial class ClusterVolumeTarget
{
    private Degrading _degrading = Degrading.Never;
    private Exclusion? _exclusion;
    private bool _isReaching;
    private long _nextReachAt;
    private long _failsAt = long.MaxValue;

    /// <inheritdoc cref="VolumePrimary.NextGroup"/>
    public VolumeConfiguration? NextGroup => Writer.HasBegun ? Primary.NextGroup : null;

    /// <inheritdoc cref="VolumePrimary.AreAllInSync"/>
    public bool AreAllInSync => Writer.HasBegun && Primary.AreAllInSync;

    /// <summary>Sets what the metadata allows.</summary>
    public void Allow(Degrading degrading)
    {
        _degrading = degrading;
        if (Writer.HasBegun)
        {
            Primary.Degrading = degrading;
        }
    }

    // A new attempt begins with the newest configuration, unless a replica of it has no place yet.
    private void AdoptTerms()
    {
        if (_options.Log?.Terms is not { } terms)
        {
            return;
        }

        _degrading = terms.Degrading;
        bool hasPlaces = true;
        foreach (int place in terms.Configuration.Members)
        {
            hasPlaces &= _places[place].Member == terms.Members[place];
        }

        if (hasPlaces && terms.Configuration.Number > _configuration.Number)
        {
            (_configuration, _wantedBytes) = (terms.Configuration, terms.SizeBytes);
        }
    }

    private void StepExclusion()
    {
        if (Writer.HasBegun && Primary.WantsExclusion && !_isReaching && Now >= _nextReachAt && !IsStopping)
        {
            _isReaching = true;
            AskLog(() => _options.Log!.ReachAsync(), OnReached, OnNotReached);
        }

        if (Stage == PrimaryStage.Serving)
        {
            // When the epoch ends for an exclusion, writes have waited for the limit of silence already.
            DegradeTimes times = _options.DegradeTimes;
            _failsAt = _options.OnQuorumLoss == QuorumLoss.Error && _degrading.MayExclude
                ? Now + times.PatienceNs - times.SilenceNs : long.MaxValue;
        }
        else if (Now >= _failsAt)
        {
            Writer.FailLeftChanges();
        }
    }

    private void OnReached()
    {
        (_isReaching, Problem) = (false, null);
        if (!IsStopping && Primary.WantsExclusion)
        {
            Turn.Begin();
            _exclusion = Primary.EndForExclusion(Now);
            Turn.End();
        }
    }

    private void OnNotReached(string problem)
    {
        (_isReaching, _nextReachAt) = (false, Now + AttemptPauseNs);
        Problem = Primary.WantsExclusion
            ? $"it could go on without its absent replicas, but the metadata must agree: {problem}" : Problem;
    }

    private void AskLog(Func<Task> ask, Action onDone, Action<string> onFailed) =>
        Background.Start("request to the metadata", Task.Run(() => AskLogAsync(ask, onDone, onFailed)));

    private async Task AskLogAsync(Func<Task> ask, Action onDone, Action<string> onFailed)
    {
        Action then = onDone;
        try
        {
            await ask().ConfigureAwait(false);
        }
        catch (Exception failure) when (failure is
            IOException or UnauthorizedAccessException or TimeoutException or InvalidOperationException)
        {
            then = () => onFailed(failure.Message);
        }

        // Nothing else would begin the next attempt, so a full mailbox must not lose the answer.
        await Polling.WhileAsync(() => !Loop.Post(then) && !IsStopping, _options.Tick, _time, default)
            .ConfigureAwait(false);
    }
}
