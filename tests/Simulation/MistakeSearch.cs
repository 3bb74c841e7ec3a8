using System.Globalization;
using Ublk.Replication;
using Ublk.Tests.Simulation.Cluster;
using Ublk.Tests.Simulation.Judge;
using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation;

/// <summary>
/// Searches for planted mistakes: counts histories until one fails that passes without the mistake. A history
/// that does not converge proves nothing. Started by eng/sim, which has checked the options.
/// </summary>
internal sealed class MistakeSearch(HistoryKind kind) : IDisposable
{
    // Mistakes that seeds 1 to 200 miss; schedules or later seeds detect them (tests/Planted/README.md).
    // They are searched for only if named.
    private static readonly Mistake[] s_unseen =
    [
        Mistake.HoleOfSourceTrusted, Mistake.HoleNotSynced, Mistake.HoleNotCommitted, Mistake.HoleHidesWrite,
        Mistake.ScrubTrustsOneHole, Mistake.LossBeforeFence,
        Mistake.FollowerForgets, Mistake.FollowerStaysVoided, Mistake.UnsyncedIntentsSpared,
        Mistake.SecondOutageWaits, Mistake.RejoinedVoidCounts, Mistake.DroppedPayloadNotSent,
        Mistake.BacklogSentAtOnce, Mistake.BacklogOvertaken, Mistake.BacklogOutlivesSession,
        Mistake.FormerAnswersCount, Mistake.AppliedTwice, Mistake.AppliedClaimedAfterPowerLoss,
        Mistake.VoidForgotten, Mistake.NotVoided, Mistake.VoidedClaimsCount, Mistake.NoGap,
        Mistake.HigherNumberWins, Mistake.OutOfOrderNotLaidOver, Mistake.ReconciledNotStamped,
        Mistake.JoinWithoutIntents, Mistake.MissingFromApplied, Mistake.FormerVoidsCount,
        Mistake.ViewNotDurable, Mistake.JointLeftUnsettled, Mistake.JointNotDurable,
        Mistake.PageOfAnotherBoot, Mistake.StaleLocalRead, Mistake.FailedWriteNotWaitedFor,
        Mistake.HeldRequestsNumbered, Mistake.HeartbeatsWithoutCommit, Mistake.LeaseNotChecked,
        Mistake.PartedVersionsCompared, Mistake.RepairOverNewer, Mistake.JoinWithoutOperations,
        Mistake.PushedOverOpen, Mistake.ClaimPerReplica,
        Mistake.UnacknowledgedNotSent, Mistake.AnswersBeforeStartCount, Mistake.LocalReadTooEarly,
        Mistake.FailedReplicaCounts, Mistake.OldConfigurationPromised, Mistake.GrantEndsWhenAskedAgain,
        Mistake.CopiedRegionTrusted, Mistake.ViewOfThoseWhoCount,
        Mistake.AnswersMakeWhole, Mistake.FlushWithoutWhatIsTouched, Mistake.SourceKnowsAll,
        Mistake.UnsettledShown, Mistake.LedNotTouched, Mistake.LeaderNotStamped, Mistake.GrantsOfOthersVoid,
        Mistake.PartedLeaderTrusted, Mistake.FullDiskFails, Mistake.FormerAppliedKept,
        Mistake.UnreadBlockLost, Mistake.FailureForgotten,
        Mistake.PieceBesideFormerWrite, Mistake.FlushedBeyondBrokenClaim, Mistake.JoinForgetsOutOfOrder,
        Mistake.LearnerNeedNotSync, Mistake.PositionWithoutLease, Mistake.HoldIgnored,
        Mistake.GhostHidesWrite, Mistake.ImageNotChecked, Mistake.LivePageReadyAtOnce,
        Mistake.OldSampleTrusted, Mistake.PageOfAnotherMounting, Mistake.ClosedWithoutSync,
        Mistake.ClosedWithoutVersions, Mistake.CloseOutlivesOpening, Mistake.CopyIsSource,
        Mistake.CopyNotCompared, Mistake.CopiesShareAnOutage, Mistake.OldChangeForgotten,
        Mistake.TableWithoutPast, Mistake.CopiedChangesNotNoted, Mistake.StaleChangesTrusted,
        Mistake.TargetsChangesIgnored, Mistake.CopyIgnoresNetwork,
        Mistake.ChecksumsNotSynced, Mistake.ClosedWithoutChecksums, Mistake.HotChecksumsDoubted,
        Mistake.StaleClosedAsExact, Mistake.RottenChecksumSpreads, Mistake.LaggingRescuerTrusted,
        Mistake.LeaderNotOutvoted, Mistake.LatePieceNotSynced, Mistake.WriteKeepsMark, Mistake.DamageNotTold,
    ];

    private readonly WorldPools _pools = new();
    private readonly Dictionary<ulong, bool> _failsAnyway = [];

    public void Dispose() => _pools.Dispose();

    /// <summary>Looks for mistakes and prints a table of what was found.</summary>
    /// <param name="args">Most seeds for each; then the mistakes, or nothing for all of them.</param>
    /// <returns>0, or 1 when one was not found.</returns>
    public static int Run(HistoryKind kind, string[] args)
    {
        ulong seeds = ulong.Parse(args[0], CultureInfo.InvariantCulture);
        Mistake[] mistakes = args.Length > 1
            ? [.. args[1..].Select(Enum.Parse<Mistake>)]
            : [.. Enum.GetValues<Mistake>().Skip(1).Except(s_unseen)
                .Where(one => KindOf(one) == (kind == HistoryKind.SecondLoss ? HistoryKind.Mixed : kind))];
        using var search = new MistakeSearch(kind);
        int missed = 0;
        foreach (Mistake mistake in mistakes)
        {
            (ulong seed, string found) = search.Find(mistake, seeds);
            missed += seed == 0 ? 1 : 0;
            string needed = seed == 0 ? "-" : seed.ToString(CultureInfo.InvariantCulture);
            Console.WriteLine($"| {mistake} | {needed} | {found} |");
        }

        Console.WriteLine($"{mistakes.Length - missed} found, {missed} not found in {seeds} seeds");
        return missed == 0 ? 0 : 1;
    }

    /// <summary>Looks for a mistake.</summary>
    /// <param name="seeds">Most seeds.</param>
    /// <param name="first">The first of them.</param>
    /// <returns>The seed that found it, 0 for none, and what it found.</returns>
    public (ulong Seed, string Found) Find(Mistake mistake, ulong seeds, ulong first = 1)
    {
        for (ulong seed = first; seed < first + seeds; seed++)
        {
            if (TryFail(seed, mistake) is { } found && !FailsAnyway(seed))
            {
                return (seed, found);
            }
        }

        return (0, "nothing");
    }

    private static HistoryKind KindOf(Mistake mistake) => mistake switch
    {
        >= Mistake.ChecksumsNotSynced => HistoryKind.Rot,
        >= Mistake.RingMovedWhileWritten => HistoryKind.Growth,
        >= Mistake.TooFewSurvivors => HistoryKind.Witness,
        >= Mistake.CutWithoutPause => HistoryKind.Snapshots,
        _ => HistoryKind.Mixed,
    };

    // A seed that fails by itself says nothing about the mistake.
    private bool FailsAnyway(ulong seed)
    {
        if (!_failsAnyway.TryGetValue(seed, out bool fails))
        {
            fails = TryFail(seed, Mistake.None) is not null;
            _failsAnyway.Add(seed, fails);
        }

        return fails;
    }

    private string? TryFail(ulong seed, Mistake mistake)
    {
        Mistakes.Made = mistake;
        try
        {
            _ = SimulatedHistory.Run(kind, seed, _pools);
            return null;
        }
        catch (HistoryException failure)
        {
            string found = failure.Message.Split('\n')[0];
            return found.StartsWith(ClusterHistory.Endless, StringComparison.Ordinal) ? null : found;
        }
        finally
        {
            Mistakes.Made = Mistake.None;
        }
    }
}
