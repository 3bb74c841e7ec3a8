using Ublk.Common;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots.Storage;

namespace Ublk.Node.Snapshots;

/// <summary>Keeps a reading open on each copy of some snapshots whose node answers.</summary>
internal sealed class HeldCopies : IAsyncDisposable
{
    private readonly CancellationTokenSource _ending = new();
    private readonly List<Task> _holding = [];

    /// <exception cref="CommandException">No copy of one of the snapshots can be read.</exception>
    public static async Task<HeldCopies> OpenAsync(
        ClusterAccess cluster, FoundSnapshot[] snapshots, TimeProvider time, CancellationToken ended)
    {
        var held = new HeldCopies();
        try
        {
            foreach (FoundSnapshot found in snapshots)
            {
                if (found.Copies.Count == 0)
                {
                    throw found.Unreadable(cluster.Metadata.State);
                }

                _ = await Requests.SurvivorsAsync(found.Copies.Select(HoldAsync));
            }

            return held;
        }
        catch
        {
            await held.DisposeAsync();
            throw;
        }

        async Task<HoldFacts> HoldAsync(FoundCopy copy)
        {
            HoldFacts hold = await cluster.Node.Rpcs.AskAsync(
                copy.Node, SnapshotRpcs.Open, copy.Stored.Id, ended);
            lock (held._holding)
            {
                held._holding.Add(RenewAsync(copy, hold, held._ending.Token));
            }

            return hold;
        }

        async Task RenewAsync(FoundCopy copy, HoldFacts hold, CancellationToken ending)
        {
            await using var reading = new RemoteReading(cluster.Node.Rpcs, copy.Node, hold);
            while (true)
            {
                await Task.Delay(SnapshotRpcs.Lease / 3, time, ending);
                _ = await cluster.Node.Rpcs.AskAsync(copy.Node, SnapshotRpcs.Renew, hold.Id, ending);
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync();
        await Task.WhenAll(_holding).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _ending.Dispose();
    }
}
