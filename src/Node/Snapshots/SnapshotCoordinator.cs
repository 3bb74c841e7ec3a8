using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots.Storage;
using Ublk.Replication.Snapshots;
using static Ublk.Node.Snapshots.Requests;

namespace Ublk.Node.Snapshots;

/// <summary>A replica that is cut, and its node.</summary>
internal sealed record CutSource(NodeRecord Node, uint Replica);

/// <summary>One volume of a cut.</summary>
/// <param name="Writer">The node to which it is attached.</param>
/// <param name="Freezes">Whether the hook freezes its filesystem.</param>
internal sealed record CutMember(
    VolumeName Volume, NodeRecord Writer, IReadOnlyList<CutSource> Sources, bool Freezes)
{
    /// <summary>The copies that are worth waiting for; a slower replica gets its copy later.</summary>
    public int Needed { get; init; } = 1;

    /// <summary>Whether its host writes back its filesystems first.</summary>
    public bool Syncs { get; init; }

    /// <summary>Whether its writer has no frontend.</summary>
    public bool IsUnused { get; init; }

    public SnapshotConsistency Consistency =>
        Freezes ? SnapshotConsistency.Frozen : SnapshotConsistency.Crash;
}

/// <summary>The cut of one replica.</summary>
internal sealed record SourceCut(NodeRecord Node, uint Replica, HoldFacts Facts);

/// <summary>
/// Coordinates the cut of one volume, or of several at one moment. A replica that fails drops out, unless it
/// is its volume's last. Whatever the coordinator leaves half done, if it dies, ends by itself: a freeze, a
/// writer's hold, a source replica's lease. One caller at a time.
/// </summary>
/// <param name="name">The name of the snapshots; null for temporary cuts.</param>
internal sealed class SnapshotCoordinator(
    IRpcClient nodes, IReadOnlyList<CutMember> members, string? name, TimeProvider time)
{
    /// <summary>How often the writers are held before it is given up.</summary>
    public const int MostAttempts = 5;

    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(250);

    // Once enough replicas have cut, the others get this long while the writes wait, and then a pause more.
    private static readonly TimeSpan s_heldGrace = TimeSpan.FromMilliseconds(20);

    // The holds that may exist at the source replicas, and the requests for them.
    private readonly List<(NodeRecord Node, string Id, Task Asked)> _holds = [];

    public IReadOnlyList<CutMember> Members => members;

    /// <summary>The moment of the cuts, by this node's clock.</summary>
    public DateTimeOffset TakenAt { get; private set; }

    /// <summary>For each member, one or more cuts at the same position.</summary>
    public IReadOnlyList<SourceCut[]> Cuts { get; private set; } = [];

    /// <summary>The differences between replicas that the saved cuts have proven, by volume ID.</summary>
    public ConcurrentDictionary<string, DamageRecord[]> Damage { get; } = new(StringComparer.Ordinal);

    /// <summary>Cuts all volumes, and waits until the cuts are durable. A failure leaves none.</summary>
    public Task CutAsync(CancellationToken cancellationToken) => AllOrNothingAsync(async () =>
    {
        _ = await Task.WhenAll(members.Where(member => member.Syncs).Select(
            member => nodes.AskAsync(member.Writer, SnapshotRpcs.Sync, member.Volume, cancellationToken)));
        await FrozenAsync(async () =>
        {
            for (int attempt = 1; !await TryCutAsync(isLast: attempt == MostAttempts); attempt++)
            {
                await DiscardAsync();
                if (attempt >= MostAttempts)
                {
                    throw new CommandException(ExitCode.Busy,
                        "no snapshot was taken: the volumes could not be captured within the 200 ms for " +
                        "which their writes may wait",
                        "try again when their nodes are less busy");
                }

                await Task.Delay(s_pause, time, cancellationToken);
            }
        });
        await NarrowAsync(Cuts);
        return await EachAsync((member, index) => nodes.AskAsync(
            member.Writer, SnapshotRpcs.Confirm,
            new PeerPointRequest(member.Volume, Cuts[index][0].Facts.Point),
            cancellationToken));
    });

    /// <summary>Saves the cuts, and keeps those that are equal. A failure leaves none.</summary>
    /// <returns>The copies of each member.</returns>
    public Task<FoundCopy[][]> KeepAsync(
        bool isScheduled, int? copies, CancellationToken cancellationToken) =>
        AllOrNothingAsync(async () =>
        {
            await SaveAsync(cancellationToken);
            await NarrowAsync(await EachAsync((member, index) => EqualAsync(member, Cuts[index])));
            string[]? group = members.Count > 1 ? [.. members.Select(member => member.Volume.Name)] : null;
            return await EachAsync(
                (member, index) => SurvivorsAsync(Cuts[index].Select(async cut => new FoundCopy(
                cut.Node, await nodes.AskAsync(
                    cut.Node, SnapshotRpcs.Keep,
                    new PeerKeepRequest(cut.Facts.Id, TakenAt, member.Consistency, isScheduled, group)
                    {
                        Snapshot = Cuts[index][0].Facts.Id, WantedCopies = copies,
                    },
                    CancellationToken.None)))));
        });

    /// <summary>Ends all cuts, and deletes the copies that they have become.</summary>
    public Task DiscardAsync() => NarrowAsync([]);

    private async Task<T> AllOrNothingAsync<T>(Func<Task<T>> work)
    {
        try
        {
            return await work();
        }
        catch
        {
            await DiscardAsync();
            throw;
        }
    }

    // Not cancelled: a thaw must not overtake its freeze.
    private async Task FrozenAsync(Func<Task> cut)
    {
        string id = HexIds.NextText();
        Task<T[]> TellAsync<T>(Rpc<PeerFreezeRequest, T> rpc) => Task.WhenAll(
            members.Where(member => member.Freezes).Select(member => nodes.AskAsync(
                member.Writer, rpc, new PeerFreezeRequest(member.Volume, id), CancellationToken.None)));

        try
        {
            _ = await TellAsync(SnapshotRpcs.Freeze);
            await cut();
        }
        catch
        {
            await ((Task)TellAsync(SnapshotRpcs.Thaw))
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }

        if ((await TellAsync(SnapshotRpcs.Thaw)).Contains(false))
        {
            throw new CommandException(ExitCode.Failure,
                "no snapshot was taken: a filesystem was thawed before the snapshot was made, because a " +
                "freeze lasts at most 10 s",
                "try again");
        }
    }

    // False if a writer went on too early. Not cancelled: the writers are waiting.
    private async Task<bool> TryCutAsync(bool isLast)
    {
        bool holds = members is not [{ Sources: [_] }];
        var points = new StreamPoint?[members.Count];
        Task<bool[]> ReleaseAsync() => EachAsync((member, index) =>
        {
            if (!holds || points[index] is not { } point)
            {
                return Task.FromResult(true);
            }

            return nodes.AskAsync(
                member.Writer, SnapshotRpcs.Release, new PeerPointRequest(member.Volume, point),
                CancellationToken.None);
        });
        Task<SourceCut>[][] asked;
        try
        {
            _ = await EachAsync(async (member, index) => points[index] = await nodes.AskAsync(
                member.Writer, SnapshotRpcs.Position, new PeerPositionRequest(member.Volume, holds),
                CancellationToken.None));
            TakenAt = time.GetUtcNow();
            asked = [.. members.Select((member, index) => member.Sources
                .Select(source => BeginCut(member.Volume, source, points[index]!.Value)).ToArray())];
            _ = await EachAsync((member, index) => EnoughAsync(asked[index], member.Needed, s_heldGrace));
        }
        catch
        {
            await ((Task)ReleaseAsync()).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }

        bool wereHeld = !(await ReleaseAsync()).Contains(false);
        SourceCut[][] made = await EachAsync(
            (member, index) => EnoughAsync(asked[index], member.Needed, s_pause));
        Cuts = [.. made.Select(cuts => CutAgreement.AtOnePoint(cuts, cut => cut.Facts.Point))];
        return members is [var only] ? isLast || Cuts[0].Length >= Math.Min(only.Needed, made[0].Length)
            : wereHeld && Cuts.Select(cuts => (StreamPoint?)cuts[0].Facts.Point).SequenceEqual(points);
    }

    private Task<SourceCut> BeginCut(VolumeName volume, CutSource source, StreamPoint point)
    {
        var request = new PeerCutRequest(
            HexIds.NextText(), volume.Name, new(volume.Id, source.Replica), point, name);
        Task<SourceCut> asked = AskAsync();
        _holds.Add((source.Node, request.Id, asked));
        return asked;

        async Task<SourceCut> AskAsync() =>
            new(source.Node, source.Replica,
                await nodes.AskAsync(source.Node, SnapshotRpcs.Cut, request, CancellationToken.None));
    }

    private async Task<SourceCut[]> EnoughAsync(Task<SourceCut>[] asked, int needed, TimeSpan grace)
    {
        while (asked.Count(one => one.IsCompletedSuccessfully) < needed &&
            Array.FindAll(asked, one => !one.IsCompleted) is [_, ..] open)
        {
            _ = await Task.WhenAny(open);
        }

        await Task.WhenAll(asked).WaitAtMostAsync(grace, time);
        return await SurvivorsAsync(asked.Where(one => one.IsCompleted));
    }

    // Each round asks all source replicas, which renews the leases of those that are done. When enough have
    // saved, the others get as many rounds again.
    private async Task SaveAsync(CancellationToken cancellationToken)
    {
        for (int round = 1, last = int.MaxValue; ; round++)
        {
            (SourceCut Cut, bool IsSaved)[][] answers = await EachAsync(
                (_, index) => SurvivorsAsync(Cuts[index].Select(
                async cut => (cut,
                    await nodes.AskAsync(cut.Node, SnapshotRpcs.Save, cut.Facts.Id, cancellationToken)))));
            cancellationToken.ThrowIfCancellationRequested();
            bool isEnough = members.Zip(answers).All(pair =>
                pair.Second.Count(one => one.IsSaved) >= Math.Min(pair.First.Needed, pair.Second.Length));
            last = isEnough ? Math.Min(last, 2 * round) : int.MaxValue;
            bool isOver = round >= last || answers.All(each => each.All(one => one.IsSaved));
            await NarrowAsync(
                [.. answers.Select(
                    each => each.Where(one => one.IsSaved || !isOver).Select(one => one.Cut).ToArray())]);
            if (isOver)
            {
                return;
            }
        }
    }

    private async Task<SourceCut[]> EqualAsync(CutMember member, SourceCut[] cuts)
    {
        if (cuts.Length == 1)
        {
            return cuts;
        }

        (SourceCut Cut, string Digest)[] digests = await SurvivorsAsync(cuts.Select(async cut =>
            (cut,
                await nodes.AskAsync(cut.Node, SnapshotRpcs.Digest, cut.Facts.Id, CancellationToken.None))));
        SourceCut[] equal = [.. CutAgreement.OfOneDigest(digests, one => one.Digest).Select(one => one.Cut)];
        if (equal.Length == 0)
        {
            Damage[member.Volume.Id] = [new(Replica: null, "a snapshot found that its replicas differ")];
            throw new CommandException(ExitCode.BadImage,
                $"no snapshot was taken: the replicas of volume {member.Volume.Name} differ, and none has " +
                "a majority",
                $"compare them: qublk volume scrub {member.Volume.Name}");
        }

        if (equal.Length < digests.Length)
        {
            Damage[member.Volume.Id] = [.. digests.Select(one => one.Cut).Except(equal).Select(
                cut => new DamageRecord(cut.Replica, "a snapshot found that it differs from the others"))];
        }

        return equal;
    }

    // Goes on with only these cuts. A source replica that does not hear of it has its lease, so one that has
    // not answered yet is not waited for.
    private async Task NarrowAsync(IReadOnlyList<SourceCut[]> cuts)
    {
        Cuts = cuts;
        List<Task> told = [];
        foreach (var hold in
            _holds.FindAll(hold => !cuts.Any(each => each.Any(cut => cut.Facts.Id == hold.Id))))
        {
            _ = _holds.Remove(hold);
            bool hasAnswered = hold.Asked.IsCompleted;
            Task telling = TellAsync(hold.Node, hold.Id, hold.Asked);
            told.AddRange(hasAnswered ? [telling] : []);
        }

        await Task.WhenAll(told);

        async Task TellAsync(NodeRecord node, string id, Task asked)
        {
            await asked.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await ((Task)nodes.AskAsync(node, SnapshotRpcs.Discard, id, CancellationToken.None))
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private Task<T[]> EachAsync<T>(Func<CutMember, int, Task<T>> ask) => Task.WhenAll(members.Select(ask));
}
