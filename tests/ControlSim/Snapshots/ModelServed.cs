using Ublk.Node.Volumes;
using Ublk.Replication.Snapshots;
using Ublk.Wire.Blocks;

namespace Ublk.ControlSim;

/// <summary>An attachment, as cuts and the daemon's own writes use it.</summary>
internal sealed class ModelServed(ModelAttachment attachment) : IServedVolume
{
    private const int HoldMs = 200;

    private long _heldUntilMs;

    public string Name => attachment.Name;

    public string Id => attachment.Id;

    public bool IsServed => attachment.IsServed;

    public bool IsForService => attachment.IsForService;

    public string? Loss => attachment.Loss;

    public long FilledBytes { get; private set; }

    public SerialQueue OwnWrites { get; } = new();

    public long SinceMs { get; } = attachment.Daemon.World.NowMs;

    /// <summary>When the daemon first asked for its space, or read or wrote through it.</summary>
    public long? WorksSinceMs { get; set; }

    public bool IsHeld => World.NowMs < _heldUntilMs;

    private World World => attachment.Daemon.World;

    private LocalTime Time => attachment.Daemon.Time;

    public Task<AttachmentReport> ReportAsync() => Task.FromResult(attachment.Report());

    public void ForgetScrub() => attachment.Scrub.Forget();

    // The model's leases end the moment that another writer claims the replicas, so they are short.
    public Task<TimeSpan> LeaseLeftAsync()
    {
        if (attachment.IsStalled)
        {
            return new TaskCompletionSource<TimeSpan>().Task;
        }

        attachment.Writer?.Step();
        return Task.FromResult(TimeSpan.FromMilliseconds(attachment.Writer is { HasLease: true } ? 100 : 0));
    }

    public async Task<StreamPoint> PositionAsync(bool holds)
    {
        ModelWriter writer = await WriterAsync();
        if (holds)
        {
            _heldUntilMs = World.NowMs + HoldMs;
            Time.After(HoldMs, attachment.Changed.Raise);
        }

        return writer.Position;
    }

    public Task<bool> ReleaseAsync(StreamPoint held)
    {
        _heldUntilMs = 0;
        attachment.Changed.Raise();
        return Task.FromResult(attachment.Writer?.Position == held);
    }

    public async Task ConfirmAsync(StreamPoint cut, CancellationToken ended)
    {
        await Time.DelayAsync(World.Random.Next(World.CopyMs));
        if ((await WriterAsync()).Epoch != cut.Epoch)
        {
            throw new SnapshotException("the volume's writer changed before the snapshot was durable");
        }
    }

    // A write of the model reaches all replicas of its stream at once.
    public Task AwaitReplicasAsync() => Task.CompletedTask;

    public async Task<BlockStatus> SubmitAsync(
        BlockOperation operation, ByteRange range, Memory<byte> bytes, TimeSpan limit,
        CancellationToken cancellationToken)
    {
        WorksSinceMs ??= World.NowMs;
        FilledBytes += operation == BlockOperation.Read ? 0 : range.LengthBytes;
        int[] numbers = [.. BlockBytes.Numbers(range.OffsetBytes, range.LengthBytes)];
        if (range.EndBytes > attachment.Writer?.InForce.SizeBytes)
        {
            return BlockStatus.InvalidRange;
        }

        Task<BlockStatus> work = operation switch
        {
            BlockOperation.Read => ReadAsync(numbers, bytes),
            BlockOperation.Flush => FlushAsync(),
            _ => WriteAsync(numbers, BlockBytes.Decode(bytes)),
        };
        await ((Task)work).WaitAsync(limit, Time, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return work.IsCompleted ? await work : BlockStatus.TimedOut;
    }

    private async Task<ModelWriter> WriterAsync()
    {
        await Time.DelayAsync(attachment.Writer?.CanServe() == true ? 0 : 1000);
        return attachment.Writer is { } writer && writer.CanServe() ? writer
            : throw new SnapshotException("the volume's writer has no quorum now");
    }

    private async Task<BlockStatus> ReadAsync(int[] numbers, Memory<byte> bytes)
    {
        BlockStatus status = BlockStatus.Gone;
        _ = await attachment.SubmitAsync(writer =>
        {
            BlockBytes.Encode([.. numbers.Select(at => writer.SourceOf(at)?.Blocks[at])]).CopyTo(bytes);
            status = numbers.Any(at => writer.SourceOf(at) is null) ? BlockStatus.IoError : BlockStatus.Ok;
            return true;
        });
        return status;
    }

    private async Task<BlockStatus> FlushAsync()
    {
        if (!await attachment.SubmitAsync(_ => true))
        {
            return BlockStatus.Gone;
        }

        World.Checks.ForEach(check => check.OnFlushed(attachment));
        return BlockStatus.Ok;
    }

    // Block by block, because these few stand for a volume that takes a while.
    private async Task<BlockStatus> WriteAsync(int[] numbers, Block?[] blocks)
    {
        World.Checks.ForEach(check => check.OnDelivered(blocks));
        foreach ((int index, int at) in numbers.Index())
        {
            Block? block = blocks.ElementAtOrDefault(index);
            await Time.DelayAsync(World.Random.Next(World.CopyMs));
            if (!await attachment.SubmitAsync(writer => writer.TryWrite(at, block?.Stamp ?? 0)))
            {
                return BlockStatus.Gone;
            }
        }

        return BlockStatus.Ok;
    }
}
