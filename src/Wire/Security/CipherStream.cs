using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Connections;
using Ublk.Uring;

namespace Ublk.Wire.Security;

/// <summary>
/// A connection as the inner stream of TLS. Off the loop's thread, as during the handshake, each operation is
/// posted to the loop; on the loop's thread, as afterwards, it uses the pipes directly. The end of the
/// connection is always an error here: an orderly close is a TLS close_notify, after which nothing is read.
/// </summary>
internal sealed class CipherStream : Stream
{
    private PipeReader _input;
    private PipeWriter _output;
    private Loop? _loop;

    /// <summary>Wraps the pipes of a connection.</summary>
    /// <param name="loop">The loop that owns the pipes; null if any thread may use them.</param>
    public CipherStream(IDuplexPipe pipes, Loop? loop) => (_input, _output, _loop) =
        (pipes.Input, pipes.Output, loop);

    /// <summary>The first byte received; null until then.</summary>
    public byte? FirstByte { get; private set; }

    /// <summary>While set, from the first read on, no read goes beyond the end of a record.</summary>
    public RecordBounds? Bounds { get; set; }

    public override bool CanRead => true;

    public override bool CanWrite => true;

    public override bool CanSeek => false;

    public override long Length => throw new NotSupportedException();

    public override long Position
    {
        get => throw new NotSupportedException();
        set => throw new NotSupportedException();
    }

    private bool IsElsewhere => _loop is { IsOwner: false };

    /// <summary>Switches to another connection; no read or write may be in progress.</summary>
    public void GoOn(IDuplexPipe pipes, Loop? loop) => (_input, _output, _loop) =
        (pipes.Input, pipes.Output, loop);

    /// <summary>Reads the available bytes; with an empty buffer, only waits until there are some.</summary>
    /// <param name="buffer">The destination.</param>
    /// <exception cref="IOException">The connection has ended, in whatever way.</exception>
    public override ValueTask<int> ReadAsync(
        Memory<byte> buffer, CancellationToken cancellationToken = default) =>
        IsElsewhere ? new ValueTask<int>(ReadAtLoopAsync(buffer, cancellationToken))
            : ReadHereAsync(buffer, cancellationToken);

    public override Task<int> ReadAsync(
        byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        ReadAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    /// <summary>Writes without waiting; the next flush sends the bytes.</summary>
    /// <param name="cancellationToken">Ignored.</param>
    public override ValueTask WriteAsync(
        ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        if (IsElsewhere)
        {
            return new ValueTask(WriteAtLoopAsync(buffer));
        }

        _output.Write(buffer.Span);
        return default;
    }

    public override Task WriteAsync(
        byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        WriteAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    public override Task FlushAsync(CancellationToken cancellationToken) => IsElsewhere
        ? AtLoopAsync(() => _output.FlushAsync(cancellationToken).AsTask())
        : _output.FlushAsync(cancellationToken).AsTask();

    /// <summary>
    /// Sends, without waiting, the alert that TLS writes when it refuses a certificate. Needs no flush.
    /// </summary>
    /// <param name="buffer">A few bytes.</param>
    public override void Write(ReadOnlySpan<byte> buffer)
    {
        byte[] alert = [.. buffer];
        void Say()
        {
            _output.Write(alert);
            Background.Start("sending of a TLS alert", SendAsync());
        }

        // The reader reports a broken transport.
        async Task SendAsync() =>
            await ((Task)_output.FlushAsync().AsTask())
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        if (!IsElsewhere)
        {
            Say();
        }
        else
        {
            _ = _loop!.Post(Say);
        }
    }

    public override void Write(byte[] buffer, int offset, int count) => Write(buffer.AsSpan(offset, count));

    public override void Flush()
    {
    }

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<int> ReadHereAsync(Memory<byte> buffer, CancellationToken cancellationToken)
    {
        ReadResult read = await NextAsync(cancellationToken).ConfigureAwait(false);
        ReadOnlySequence<byte> there = read.Buffer;
        if (there.IsEmpty)
        {
            _input.AdvanceTo(there.End);
            cancellationToken.ThrowIfCancellationRequested();
            throw new IOException("the connection ended without a TLS close_notify");
        }

        FirstByte ??= there.FirstSpan[0];
        int count = (int)Math.Min(there.Length, buffer.Length);
        count = Bounds?.Pass(there.Slice(0, count)) ?? count;
        ReadOnlySequence<byte> taken = there.Slice(0, count);
        taken.CopyTo(buffer.Span);
        _input.AdvanceTo(taken.End);
        return count;
    }

    // TLS would hide the reason in an exception of its own.
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ReadResult> NextAsync(CancellationToken cancellationToken)
    {
        try
        {
            return await _input.ReadAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (ConnectionAbortedException aborted)
        {
            throw new IOException(aborted.Message, aborted);
        }
    }

    // Separate methods, so that the direct path does not allocate their closures for each record.
    private Task<int> ReadAtLoopAsync(Memory<byte> buffer, CancellationToken cancellationToken) =>
        AtLoopAsync(() => ReadHereAsync(buffer, cancellationToken).AsTask());

    private Task<bool> WriteAtLoopAsync(ReadOnlyMemory<byte> buffer) => AtLoopAsync(() =>
    {
        _output.Write(buffer.Span);
        return Task.FromResult(true);
    });

    // The continuation must leave the loop's thread, even after a failure: it computes for milliseconds.
    private async Task<T> AtLoopAsync<T>(Func<Task<T>> step)
    {
        try
        {
            Task<T> done = await _loop!.InvokeAsync(step).ConfigureAwait(false);
            return await done.ConfigureAwait(false);
        }
        finally
        {
            await Task.Yield();
        }
    }
}
