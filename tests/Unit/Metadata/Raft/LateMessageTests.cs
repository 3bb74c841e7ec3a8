using System.Net;
using System.Text;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;
using Ublk.ControlPlane.Raft;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Metadata.Raft;

/// <summary>A follower's log under messages that come late, twice, and in any order.</summary>
public sealed class LateMessageTests
{
    // Six leaders one after the other; each goes on from a part of what the follower has.
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public async Task OnlyAConflictingTermTruncatesTheLog(int seed)
    {
        const int Leaders = 6, Messages = 30, MostEntries = 12;
        var random = new Random(seed);
        using var temp = new TempDirectory();
        using RaftDirectory directory = RaftDirectory.Open(
            Path.Combine(temp.Root, "raft"), new IPEndPoint(IPAddress.Loopback, 1));
        using var voters = VoterStore.Open(directory.VotersPath, []);
        var machine = new SnapshotMachine(directory.SnapshotPath, new ListMachine(), long.MaxValue, voters);
        await using DurableWal wal = DurableWal.Open(directory, machine, TimeProvider.System);
        await wal.InitializeAsync(TestContext.Current.CancellationToken);
        List<long> expected = [];
        for (long term = 1; term <= Leaders; term++)
        {
            long[] leader =
            [
                .. expected.Take(random.Next(expected.Count + 1)),
                .. Enumerable.Repeat(term, random.Next(1, MostEntries)),
            ];
            for (int message = 0; message < Messages; message++)
            {
                int previous = random.Next(leader.Length);
                int count = random.Next(1, leader.Length - previous + 1);
                if (expected.Take(previous).SequenceEqual(leader.Take(previous)))
                {
                    await SendAsync(wal, previous + 1, leader[previous..(previous + count)]);
                    Follow(expected, previous, leader[previous..(previous + count)]);
                    Assert.Equal(expected, await TermsOfAsync(wal));
                }
            }
        }
    }

    private static async Task SendAsync(IAuditTrail<IRaftLogEntry> log, long first, long[] terms) =>
        await log.AppendAsync(
            new LogEntryProducer<BinaryLogEntry>([.. terms.Select((term, at) => new BinaryLogEntry
            {
                Term = term, Content = Encoding.UTF8.GetBytes($"{first + at} of {term}"),
            })]),
            first, skipCommitted: true, TestContext.Current.CancellationToken);

    // The rule as the paper of Raft has it: step 3 and 4 of AppendEntries.
    private static void Follow(List<long> log, int previous, long[] terms)
    {
        for (int at = 0; at < terms.Length; at++)
        {
            int place = previous + at;
            if (place < log.Count && log[place] != terms[at])
            {
                log.RemoveRange(place, log.Count - place);
            }

            if (place == log.Count)
            {
                log.Add(terms[at]);
            }
        }
    }

    private static async Task<long[]> TermsOfAsync(DurableWal wal)
    {
        using WriteAheadLog.LogEntryReader entries = await wal.ReadAsync(
            1, wal.LastEntryIndex, TestContext.Current.CancellationToken);
        return [.. entries.Select(entry => entry.Term)];
    }
}
