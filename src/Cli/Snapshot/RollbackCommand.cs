using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Snapshot;

/// <summary>The verb <c>snapshot rollback</c>.</summary>
internal static class RollbackCommand
{
    public static Command Build(CompletionNames names)
    {
        var snapshots = new Argument<string[]>("VOLUME@NAME")
        {
            Description = "The snapshot; for a group, several, or one such as db,db-log@monday",
            Arity = ArgumentArity.OneOrMore,
        };
        snapshots.CompletionSources.Add(_ => names.Snapshots);
        var noUndo = new Option<bool>("--no-undo")
        {
            Description = "Do not take a snapshot of the current contents first. The writes that the " +
                "rollback undoes are then lost",
        };
        var full = new Option<bool>("--full")
        {
            Description = "Compare all data of every replica, which also repairs undetected damage",
        };
        return new Verb("rollback", "Roll a detached volume back to a snapshot",
            "All snapshots of the volume are kept. A new one has the former contents for " +
            $"{SnapshotRecord.UndoDays} days.",
            examples: ["snapshot rollback db@monday"])
        {
            snapshots, noUndo, full, AdminVerb.Yes,
        }.Changes(session => RunAsync(session, SnapshotRules.Checked(
            new RollbackRequest([.. session.Value(snapshots).SelectMany(Expanded)])
            {
                SkipsUndo = session.Value(noUndo),
                IsFull = session.Value(full) ? true : null,
            })));
    }

    /// <summary>The snapshots in a word such as db,db-log@monday.</summary>
    public static IEnumerable<string> Expanded(string word) => word.Split('@') is [var volumes, var name]
        ? volumes.Split(',').Select(volume => $"{volume}@{name}") : word.Split(',');

    private static async Task<int> RunAsync(AdminSession session, RollbackRequest request)
    {
        SnapshotView[] found = await Task.WhenAll(request.Snapshots.Select(SnapshotRules.Snapshot).Select(
            one => session.Cluster.CallAsync(SnapshotApi.Snapshot.For(one.Volume, one.Name), session.Ended)));
        string[] others =
            [.. found.SelectMany(one => one.Group ?? [])
                .Except(found.Select(one => one.Volume), StringComparer.Ordinal)];
        session.Confirm(
            string.Join(
                "; ", found.Select(one => $"volume {one.Volume} will be as it was at {one.TakenAt:u}")) +
            (request.SkipsUndo
                ? ", and what was written since is lost"
                : ", after a snapshot of the present contents is taken, which stays for " +
                    $"{SnapshotRecord.UndoDays} days") +
            (found.DistinctBy(one => one.TakenAt).Count() == 1
                ? "" : ". The snapshots are not of one moment, which may tear an application apart") +
            (others.Length == 0
                ? "" : $". The snapshot was taken with {Phrase.And(others)}, which will not be rolled back"),
            "volume", found[0].Volume);
        JobView job = await session.Cluster.CallAsync(SnapshotApi.RollBack, request, session.Ended);
        using var wait = new CommandWait(session);
        if (wait.IsWaived && !request.SkipsUndo)
        {
            session.Output.Remark(
                $"qublk: the undo snapshot stays for {SnapshotRecord.UndoDays} days, unless you keep it");
        }

        return await session.FollowAsync(job);
    }
}
