using Ublk.ControlPlane.Contracts;
using Ublk.Node.Audit;
using Ublk.Node.Drills.Reports;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Drills;

/// <summary>The audit log in real files.</summary>
public sealed class AuditLogTests : IDisposable
{
    private readonly TempDirectory _temp = new();

    private AuditSegments Segments => new(Path.Combine(_temp.Root, "audit"));

    public void Dispose() => _temp.Dispose();

    [Fact]
    public async Task TheChainGoesOnAfterAnyTornEnd()
    {
        await (await WriteAsync(3)).CloseAsync();
        string path = Segments.PathOf(1);
        byte[] whole = await File.ReadAllBytesAsync(path);
        for (int length = whole.Length; length >= 0; length -= length > whole.Length - 4 ? 1 : 97)
        {
            await File.WriteAllBytesAsync(path, whole[..length]);
            AuditLog log = await WriteAsync(1);
            await log.CloseAsync();
            Assert.Equal((log.Head, null), AuditChain.Follow(Segments.Lines));
            Assert.Equal(
                Enumerable.Range(1, (int)log.Head.Seq), log.Read(new()).Records.Select(one => (int)one.Seq));
        }
    }

    [Theory]
    [InlineData("record 1", "record 9")]
    [InlineData("{\"seq\":3", "damage")]
    public async Task AChangedOrRemovedRecordBreaksTheChain(string text, string forgery)
    {
        await (await WriteAsync(3)).CloseAsync();
        Assert.True(ReportVerifier.Verify(Segments.Root, null).IsValid);
        string path = Segments.PathOf(1);
        await File.WriteAllTextAsync(path, (await File.ReadAllTextAsync(path)).Replace(text, forgery));
        Assert.Contains(
            "record 4 does not follow", Assert.Single(ReportVerifier.Verify(Segments.Root, null).Problems));
    }

    [Fact]
    public async Task TheOldestFilesGoAndTheLogSaysSo()
    {
        AuditLog log =
            await WriteAsync(100, new AuditLimits(SegmentBytes: 3000, Segments: 3, ReserveBytes: 4096));
        await log.CloseAsync();
        ulong[] firsts = Segments.Firsts;
        Assert.Equal(3, firsts.Length);
        Assert.Equal((log.Head, null), AuditChain.Follow(Segments.Lines));
        Assert.Contains($"up to {firsts[0] - 1} were removed",
            log.Read(new()).Records.Last(one => one.Kind == "audit-dropped").Text);
        Assert.Equal(firsts[1] + 1, log.Read(new AuditRequest(firsts[1])).Records[0].Seq);
        Assert.True(ReportVerifier.Verify(Segments.Root, null).IsValid);
        File.Delete(Segments.PathOf(firsts[0]));
        Assert.False(ReportVerifier.Verify(Segments.Root, null).IsValid);
    }

    [Fact]
    public async Task PagesFollowEachOtherAndRecordsOfBeforeTheNodeAreKept()
    {
        var log = new AuditLog(_temp.Root, new AuditLimits(), TimeProvider.System);
        for (int i = 0; i < 1500; i++)
        {
            log.Add(EventKinds.Named("early"), "v", "text");
        }

        Assert.Empty(Directory.GetFileSystemEntries(_temp.Root));
        log.Open("a", 1);
        await log.CloseAsync();
        AuditPage first = log.Read(new());
        AuditPage second = log.Read(new AuditRequest(first.Records[^1].Seq));
        Assert.Equal((1000, true, 502, false),
            (first.Records.Count, first.HasMore, second.Records.Count, second.HasMore));
        Assert.Empty(log.Read(new AuditRequest(Since: second.Records[^1].At.AddTicks(1))).Records);
    }

    [Fact]
    public async Task ALogThatCannotBeWrittenSaysSoAndRecovers()
    {
        await File.WriteAllTextAsync(Segments.Root, "in the way");
        AuditLog log = await WriteAsync(0);
        _ = await Assert.ThrowsAsync<IOException>(
            () => log.AppendAsync(EventKinds.Hook, "v", "lost", null, null));
        Assert.NotNull(log.Problem);
        File.Delete(Segments.Root);
        await log.AppendAsync(EventKinds.Hook, "v", "kept", null, null);
        await log.CloseAsync();
        Assert.Null(log.Problem);
        Assert.Equal("up to 2 records could not be written", log.Read(new()).Records[0].Text);
    }

    [Fact]
    public async Task ALogThatIsNotOpenYetHasItsRecords()
    {
        await (await WriteAsync(3)).CloseAsync();
        var starting = new AuditLog(_temp.Root, new AuditLimits(), TimeProvider.System);
        Assert.Equal(5, starting.Read(new()).Records.Count);
    }

    [Fact]
    public async Task TheNewestRecordsInMemoryAreThoseOfTheFiles()
    {
        AuditLog log = await WriteAsync(0);
        for (int i = 0; i < 300; i++)
        {
            log.Add(EventKinds.Hook, "v", $"record {i}");
        }

        await log.CloseAsync();
        for (ulong after = 0; after <= log.Head.Seq + 1; after++)
        {
            Assert.Equal(Segments.Read(new(after), log.Head).Records, log.Read(new(after)).Records);
        }
    }

    private async Task<AuditLog> WriteAsync(int count, AuditLimits? limits = null)
    {
        var log = new AuditLog(_temp.Root, limits ?? new AuditLimits(), TimeProvider.System);
        log.Open("a", 1);
        for (int i = 0; i < count; i++)
        {
            await log.AppendAsync(
                EventKinds.Hook, "v", $"record {i} with ü and \"\n", null, new Caller(0, "ann"));
        }

        return log;
    }
}
