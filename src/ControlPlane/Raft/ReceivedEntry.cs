using DotNext.IO;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// An entry of a message, buffered in memory. The library would read entries from the connection while
/// appending them and, if the connection broke, treat those replaced so far as durable. On the leader it
/// would hold the log's lock until they are answered.
/// </summary>
/// <param name="CommandId">The library's command identifier.</param>
/// <param name="IsConfiguration">Whether it lists the voters.</param>
internal sealed record ReceivedEntry(long Term, int? CommandId, bool IsConfiguration, byte[] Content)
    : IRaftLogEntry
{
    bool IDataTransferObject.IsReusable => true;

    long? IDataTransferObject.Length => Content.Length;

    /// <summary>Reads a message to its end.</summary>
    /// <typeparam name="T">Entries of the transport.</typeparam>
    /// <param name="token">Cancels the operation.</param>
    public static async ValueTask<List<ReceivedEntry>> ReadAllAsync<T>(
        ILogEntryProducer<T> message, CancellationToken token)
        where T : IRaftLogEntry
    {
        List<ReceivedEntry> entries = [];
        while (await message.MoveNextAsync())
        {
            T entry = message.Current;
            if (entry.IsSnapshot)
            {
                throw new InvalidDataException("the leader has sent a snapshot among its entries");
            }

            entries.Add(await OfAsync(entry, token));
        }

        return entries;
    }

    public static async ValueTask<ReceivedEntry> OfAsync<T>(T entry, CancellationToken token)
        where T : IRaftLogEntry =>
        new(entry.Term, entry.CommandId, entry.IsConfiguration, await entry.ToByteArrayAsync(token: token));

    ValueTask IDataTransferObject.WriteToAsync<TWriter>(TWriter writer, CancellationToken token) =>
        writer.Invoke(Content, token);
}
