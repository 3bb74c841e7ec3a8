using System.Net;
using System.Text;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;
using Ublk.ControlPlane.Raft;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Metadata.Raft;

/// <summary>A new leader replaces the end of a follower's log, and that is cut off half way.</summary>
public sealed class ReplacedEntryTests : IDisposable
{
    private readonly TempDirectory _temp = new();
    private readonly RaftDirectory _directory;
    private readonly VoterStore _voters;

    public ReplacedEntryTests()
    {
        _directory = RaftDirectory.Open(_temp.Root, new IPEndPoint(IPAddress.Loopback, 1));
        _directory.Begin();
        _voters = VoterStore.Open(_directory.VotersPath, []);
    }

    private static CancellationToken Token => TestContext.Current.CancellationToken;

    public void Dispose()
    {
        _voters.Dispose();
        _directory.Dispose();
        _temp.Dispose();
    }

    // One of the two files of an entry is written and the other one is not, as when the process is killed
    // between them. A leader's first entry has no content.
    [Theory]
    [InlineData("data", "new")]
    [InlineData("data", "")]
    [InlineData("metadata", "new")]
    public async Task HalfAnEntryIsNone(string unwritten, string content)
    {
        string page = Path.Combine(_directory.LogPath, unwritten, "0");
        await using (DurableWal wal = await OpenAsync())
        {
            await SendAsync(wal, 1, Entries(term: 1, "a", "b", "c", "d"));
            File.Move(page, page + ".aside");
            _ = Directory.CreateDirectory(page);
            _ = await Assert.ThrowsAnyAsync<IntegrityException>(
                () => SendAsync(wal, 3, Entries(term: 2, content)));
        }

        Directory.Delete(page);
        File.Move(page + ".aside", page);
        Assert.Equal("1 1", await StoredTermsAsync());
    }

    [Fact]
    public async Task AMessageThatBreaksOffChangesNothing()
    {
        await using (DurableWal wal = await OpenAsync())
        {
            await SendAsync(wal, 1, Entries(term: 1, "a", "b", "c", "d"));
            _ = await Assert.ThrowsAsync<EndOfStreamException>(
                () => SendAsync(wal, 2, new WithoutLast(Entries(term: 2, "x", "y"))));
            await SendAsync(wal, 2, Entries(term: 2, "x", "y"));
        }

        Assert.Equal("1 2 2", await StoredTermsAsync());
    }

    [Fact]
    public async Task ALogThatCannotBeCutHasFailed()
    {
        await using DurableWal wal = await OpenAsync();
        await SendAsync(wal, 1, Entries(term: 1, "a", "b"));
        File.Delete(Path.Combine(_directory.LogPath, "checkpoint"));
        _ = await Assert.ThrowsAnyAsync<IOException>(() => SendAsync(wal, 2, Entries(term: 2, "x")));
        Assert.NotNull(wal.Failure);
        _ = await Assert.ThrowsAnyAsync<IOException>(() => SendAsync(wal, 2, Entries(term: 1, "b")));
    }

    private static LogEntryProducer<BinaryLogEntry> Entries(long term, params string[] contents) => new(
    [
        .. contents.Select(one => new BinaryLogEntry { Term = term, Content = Encoding.UTF8.GetBytes(one) }),
    ]);

    private static async Task SendAsync(
        IAuditTrail<IRaftLogEntry> log, long first, ILogEntryProducer<BinaryLogEntry> entries) =>
        await log.AppendAsync(entries, first, skipCommitted: true, Token);

    private async Task<DurableWal> OpenAsync()
    {
        var machine = new SnapshotMachine(_directory.SnapshotPath, new ListMachine(), long.MaxValue, _voters);
        DurableWal wal = DurableWal.Open(_directory, machine, TimeProvider.System);
        await wal.InitializeAsync(Token);
        return wal;
    }

    private async Task<string> StoredTermsAsync()
    {
        await using DurableWal wal = await OpenAsync();
        using WriteAheadLog.LogEntryReader entries = await wal.ReadAsync(1, wal.LastEntryIndex, Token);
        return string.Join(' ', entries.Select(entry => entry.Term));
    }

    // The library reads entries from the connection while it appends them.
    private sealed class WithoutLast(ILogEntryProducer<BinaryLogEntry> entries)
        : ILogEntryProducer<BinaryLogEntry>
    {
        public BinaryLogEntry Current => entries.Current;

        public long RemainingCount => entries.RemainingCount;

        public ValueTask<bool> MoveNextAsync() =>
            RemainingCount > 1 ? entries.MoveNextAsync() : throw new EndOfStreamException();

        public ValueTask DisposeAsync() => entries.DisposeAsync();
    }
}
