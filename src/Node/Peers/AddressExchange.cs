using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire;

namespace Ublk.Node.Peers;

/// <summary>
/// Keeps the address books of all nodes equal. After its start and after each change, a node exchanges books
/// with every other node once. It keeps trying those that do not answer, and is otherwise silent.
/// </summary>
internal sealed class AddressExchange(uint self, AddressBook book, PeerClients peers, TimeProvider time)
{
    private static readonly Backoff s_backoff = new(TimeSpan.FromMilliseconds(100), TimeSpan.FromSeconds(5));

    /// <summary>Runs until it is cancelled.</summary>
    /// <param name="seeds">More addresses to try while a node does not answer.</param>
    /// <param name="ending">Stops the exchange.</param>
    public async Task RunAsync(
        IClusterMetadata metadata, IReadOnlyList<string> seeds, CancellationToken ending)
    {
        var told = new Dictionary<uint, NodeContact[]>();
        int rounds = 1;
        while (!ending.IsCancellationRequested)
        {
            Task changed = book.Changed;
            NodeContact[] contacts = book.Contacts;
            NodeRecord[] behind = [.. metadata.State.Nodes.Where(
                node => node.IsMember && node.Id != self && told.GetValueOrDefault(node.Id) != contacts)];
            bool[] reached = await Task.WhenAll(behind.Select(
                node => TryAsync(book.Of(node).Address, node.Id, ending)));
            foreach (NodeRecord node in behind.Where((_, at) => reached[at]))
            {
                told[node.Id] = contacts;
            }

            bool isDone = !reached.Contains(false);
            _ = await Task.WhenAll((isDone ? [] : seeds).Select(seed => TryAsync(seed, null, ending)));
            TimeSpan pause = isDone ? Timeout.InfiniteTimeSpan : s_backoff.After(rounds);
            await changed.WaitAtMostAsync(pause, time, ending);
            rounds = changed.IsCompleted ? 1 : rounds + 1;
        }
    }

    private async Task<bool> TryAsync(string address, uint? node, CancellationToken ending)
    {
        try
        {
            await peers.ExchangeAsync(address, node, ending);
            return true;
        }
        catch (MetadataException)
        {
            return false;
        }
    }
}
