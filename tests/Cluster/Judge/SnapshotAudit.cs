using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;

namespace Ublk.Tests.Cluster.Judge;

/// <summary>
/// The snapshots' part of one repair. Each that was confirmed must still be there with its bytes, unless it
/// was deleted, or the round may have taken as many copies as it had, or as a write needs.
/// </summary>
internal sealed class SnapshotAudit(JudgedCluster cluster)
{
    private readonly HashSet<JudgedSnapshot> _excused = [];

    private TestNode Asked => cluster.Up[^1];

    /// <summary>Notes which may be gone, before the volumes' audits forget the round's faults.</summary>
    public void Excuse() => _excused.UnionWith(cluster.Volumes.SelectMany(volume => volume.Snapshots.Where(
        one => one.IsDeleted || volume.Model.IsForfeited ||
            volume.CopyLosses >= Math.Min(one.Copies, volume.Quorum))));

    /// <summary>Whether a rollback has failed, and its snapshot may be gone.</summary>
    public bool HasLostSource(RestoreView restore) =>
        restore.Problem is not null && _excused.Any(one => one.Title == restore.Snapshot);

    /// <summary>The listed snapshots that no living node has, and that an operator may give up.</summary>
    public async Task<string[]> ExcusedLossesAsync()
    {
        IEnumerable<string> promised =
            cluster.Volumes.SelectMany(volume => volume.Snapshots).Except(_excused).Select(one => one.Title);
        try
        {
            return
            [
                .. (await ListAsync())
                    .Where(view => !view.Copies!.Any(copy => cluster.Up.Any(node => node.Name == copy.Node)))
                    .Select(TitleOf).Except(promised, StringComparer.Ordinal),
            ];
        }
        catch (CommandException)
        {
            return [];
        }
    }

    public async Task RunAsync()
    {
        foreach (JudgedVolume volume in cluster.Volumes)
        {
            foreach (JudgedSnapshot snapshot in volume.Snapshots.ToList())
            {
                // A node may be slow to answer, or to report its copy. A loss stays.
                string? problem = null;
                await Wait.UntilAsync(
                    async () => (problem = await ProblemOfAsync(volume, snapshot)) is null,
                    () => $"Snapshot {snapshot.Title} {problem}. It had at least {snapshot.Copies} copies, " +
                        $"and the faults and commands explain the loss of {volume.CopyLosses}.");
            }

            volume.CopyLosses = 0;
        }
    }

    private static string TitleOf(SnapshotView view) => $"{view.Volume}@{view.Name}";

    private async Task<IReadOnlyList<SnapshotView>> ListAsync()
    {
        using AdminClient client = Asked.Client();
        return (await client.CallAsync(SnapshotApi.Snapshots, default).WaitAsync(Wait.Limit)).Snapshots;
    }

    private async Task<string?> ProblemOfAsync(JudgedVolume volume, JudgedSnapshot snapshot)
    {
        try
        {
            SnapshotView? view = (await ListAsync()).LastOrDefault(one => TitleOf(one) == snapshot.Title);
            if (view is { State: not SnapshotState.Lost })
            {
                byte[] bytes = await Asked.BytesAsync(snapshot.Title).WaitAsync(Wait.Limit);
                cluster.Accuse($"Snapshot {snapshot.Title}", snapshot.Model.Check(bytes));
                snapshot.Copies = Math.Max(1, view.Copies!.Where(copy => copy.OwnBytes is not null)
                    .DistinctBy(copy => copy.Node, StringComparer.Ordinal).Count());
                return null;
            }

            if (!_excused.Contains(snapshot))
            {
                return view is null ? "has vanished" : "is lost";
            }

            cluster.Note($"snapshot {snapshot.Title} is gone, as it may be");
            _ = volume.Snapshots.Remove(snapshot);
            return null;
        }
        catch (Exception failure) when (failure is CommandException or IOException)
        {
            return $"cannot be read: {failure.Message}";
        }
    }
}
