using Microsoft.Extensions.Time.Testing;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>A command's view of a reading: pages of ranges, the lease, and its loss.</summary>
public sealed class SnapshotReadingTests
{
    private static readonly CancellationToken s_none = CancellationToken.None;
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(FakeOperations.LeaseSeconds / 4);

    private readonly FakeTimeProvider _time = new();

    [Theory]
    [InlineData(0, 1)]
    [InlineData(RangePage.MaxRanges, 1)]
    [InlineData(RangePage.MaxRanges + 1, 2)]
    [InlineData((2 * RangePage.MaxRanges) + 7, 3)]
    public async Task AllPagesAreFetched(int count, int pages)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        ByteRange[] all = [.. Enumerable.Range(0, count).Select(i => new ByteRange((long)i << 32, 1 << 20))];
        host.Operations.Pages = request => RangePage.Of(all, request.FromBytes);
        await using SnapshotReading reading = await OpenAsync(host.Client);
        Assert.Equal(all, await reading.DataAsync(s_none));
        Assert.Equal(pages, Count(host.Operations, "ranges"));
    }

    [Fact]
    public async Task AnUnknownMarkIsNotAnEmptyIncrement()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Pages = request => RangePage.Of(request.Since == FakeOperations.Mark ? [] : null, 0);
        await using SnapshotReading reading = await OpenAsync(host.Client);
        Assert.Empty((await reading.ChangedAsync(reading.Mark, s_none))!);
        Assert.Null(await reading.ChangedAsync(reading.Mark with { First = 9 }, s_none));
        await Assert.ThrowsAsync<IOException>(() => reading.DataAsync(s_none));
    }

    [Theory]
    [InlineData(new long[] { 8192, 4096, 0, 4096 }, null)]
    [InlineData(new long[] { 0, 8192, 4096, 4096 }, null)]
    [InlineData(new long[] { 0, 0 }, null)]
    [InlineData(new long[] { 0, 4096, 8192 }, null)]
    [InlineData(new long[] { 4096, long.MaxValue }, null)]
    [InlineData(new long[] { 0, 8192 }, 4096L)]
    [InlineData(new long[0], 0L)]
    public async Task ABrokenPageIsNotBelieved(long[] ranges, long? next)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        FakeOperations cluster = host.Operations;
        cluster.Pages = _ => new RangePage(IsKnown: true, ranges, next);
        await using SnapshotReading reading = await OpenAsync(host.Client);
        Assert.Contains(
            "out of order", (await Assert.ThrowsAsync<IOException>(() => reading.DataAsync(s_none))).Message);
        Assert.Equal(1, Count(cluster, "ranges"));
    }

    [Fact]
    public async Task TheLeaseIsRenewedUntilTheEndEvenAfterAFailure()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        FakeOperations cluster = host.Operations;
        SnapshotReading reading = await OpenAsync(host.Client);
        foreach (int round in new[] { 1, 2, 3 })
        {
            cluster.Failure = round == 2 ? new CommandException(ExitCode.TimedOut, "no answer") : null;
            _time.Advance(s_period);
            await Wait.UntilAsync(() => Count(cluster, "renew") == round);
        }

        await reading.DisposeAsync();
        await reading.DisposeAsync();
        _time.Advance(8 * s_period);
        Assert.Equal(
            ["renew r1", "renew r1", "renew r1", "close r1"], cluster.Calls.Skip(1), StringComparer.Ordinal);
    }

    [Fact]
    public async Task ARenewalThatHangsIsGivenUpWithinTheLease()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        FakeOperations cluster = host.Operations;
        await using SnapshotReading reading = await OpenAsync(host.Client);
        cluster.Gate = new TaskCompletionSource().Task;
        _time.Advance(s_period);
        await Wait.UntilAsync(() => Count(cluster, "renew") == 1);
        _time.Advance(2 * s_period);
        await Wait.UntilAsync(() => Count(cluster, "renew") == 2);
        cluster.Gate = Task.CompletedTask;
    }

    [Fact]
    public async Task ADaemonThatHangsDoesNotHoldTheCommand()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        FakeOperations cluster = host.Operations;
        SnapshotReading reading = await OpenAsync(host.Client);
        cluster.Gate = new TaskCompletionSource().Task;
        Task closing = reading.DisposeAsync().AsTask();
        await Wait.UntilAsync(() => Count(cluster, "close") == 1);
        _time.Advance(s_period);
        await closing.WaitAsync(AdminHost.Patience);
    }

    [Fact]
    public async Task ALostReadingSaysWhatAndWhy()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        await using SnapshotReading reading = await OpenAsync(host.Client);
        Task<IOException> ReadAsync() =>
            Assert.ThrowsAsync<IOException>(() => reading.ReadAsync(0, new byte[4096], s_none).AsTask());
        host.Operations.Failure = new CommandException(ExitCode.NotFound, "it was deleted");
        Assert.Equal("cannot read web@monday on node b: it was deleted", (await ReadAsync()).Message);
        await host.StopServerAsync();
        Assert.Contains(host.SocketPath, (await ReadAsync()).Message);
    }

    private static int Count(FakeOperations cluster, string call) =>
        cluster.Calls.Count(one => one.StartsWith(call, StringComparison.Ordinal));

    private Task<SnapshotReading> OpenAsync(AdminClient cluster) =>
        SnapshotReading.OpenAsync(cluster, SnapshotRules.Source("web@monday"), _time, s_none);
}
