using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Connections;
using Ublk.Uring;
using Ublk.Wire.Sessions;
using Ublk.Wire.Transport;

namespace Ublk.Wire.Security;

/// <summary>
/// The output of a TLS connection. Writes are buffered, even during a flush, and a flush has them encrypted.
/// On a loop this happens at the end of the round, so that the round's messages share records and payload
/// owners are never called back from inside a caller's method. Long output takes one step in each round, so
/// connections take turns. A flush waits while the underlying transport does.
/// </summary>
internal sealed class TlsPipeWriter : PipeWriter, IPayloadOutput
{
    // Bytes encrypted before they are sent and others have their turn.
    private const int StepBytes = 256 << 10;

    private readonly ConnectionContext _connection;
    private readonly ISealer _sealer;
    private readonly PipeWriter _output;
    private readonly Loop? _loop;
    private readonly LoopTimer _endOfRound;
    private readonly Signal _roundEnded = new();
    private readonly PlainQueue _plain = new();
    private readonly TaskCompletionSource _ended = new();
    private Exception? _error;
    private bool _isSending;
    private bool _isCompleted;

    /// <summary>For a connection whose handshake is done.</summary>
    /// <param name="loop">The connection's loop; null for none.</param>
    public TlsPipeWriter(ConnectionContext connection, Loop? loop, ISealer sealer)
    {
        _connection = connection;
        _output = connection.Transport.Output;
        _loop = loop;
        _sealer = sealer;
        _endOfRound = new LoopTimer(OnRoundEnded);
    }

    /// <summary>Completes after Complete, once everything is sent or sending has failed.</summary>
    public Task Ended => _ended.Task;

    private bool IsPending => _error is null && _plain.PendingBytes > 0;

    // One step that nothing can delay: its flush need not wait, and the end of the round sends it.
    private bool IsShort =>
        _plain.PendingBytes <= StepBytes && _sealer is RecordSealer &&
        _output is RingPipeWriter { IsFlowing: true };

    public override Memory<byte> GetMemory(int sizeHint = 0)
    {
        CheckMayWrite();
        return _plain.Room(sizeHint);
    }

    public override Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

    public override void Advance(int bytes)
    {
        CheckMayWrite();
        _plain.Advance(bytes);
    }

    public void Append(in IoBuffer payload, IPayloadOwner owner)
    {
        CheckMayWrite();
        ArgumentNullException.ThrowIfNull(owner);
        if (!payload.IsMemory || payload.LengthBytes == 0)
        {
            throw new ArgumentException("the payload is empty or not in process memory", nameof(payload));
        }

        if (_error is not null)
        {
            owner.OnPayloadSent(payload);
            return;
        }

        _plain.Append(payload, owner);
    }

    public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default)
    {
        CheckMayWrite();
        if (_isSending)
        {
            throw new InvalidOperationException("a flush is already in progress");
        }

        if (cancellationToken.IsCancellationRequested)
        {
            return ValueTask.FromCanceled<FlushResult>(cancellationToken);
        }

        if (_error is not null)
        {
            return ValueTask.FromException<FlushResult>(_error);
        }

        if (!IsPending)
        {
            return _output.FlushAsync(cancellationToken);
        }

        if (!IsShort)
        {
            return SendAsync(cancellationToken);
        }

        ScheduleTurn();
        return default;
    }

    public override void CancelPendingFlush() => _output.CancelPendingFlush();

    /// <summary>
    /// Sends the written data and then the closing record; with an exception, aborts the connection instead.
    /// </summary>
    /// <param name="exception">The error; null for an orderly close.</param>
    public override void Complete(Exception? exception = null)
    {
        if (_isCompleted)
        {
            return;
        }

        _isCompleted = true;
        if (exception is not null)
        {
            _error ??= exception;
            _connection.Abort(new ConnectionAbortedException("the writer failed", exception));
        }

        if (_isSending)
        {
            return; // The send in progress ends the output.
        }

        if (_error is null)
        {
            Background.Start("end of a TLS connection", FinishAsync());
        }
        else
        {
            End();
        }
    }

    // The reader reports a broken transport.
    private async Task FinishAsync()
    {
        try
        {
            _ = await SendAsync(CancellationToken.None).ConfigureAwait(false);
        }
        catch (Exception failure) when (failure == _error)
        {
        }
    }

    private void ScheduleTurn()
    {
        if (!_endOfRound.IsScheduled)
        {
            _loop!.Schedule(_endOfRound, TimeSpan.Zero);
        }
    }

    private void OnRoundEnded()
    {
        if (_isSending)
        {
            _roundEnded.Set();
            return;
        }

        ((RecordSealer)_sealer).Seal(_plain, StepBytes);
        ((RingPipeWriter)_output).SendNow();
        _plain.ReturnPayloads();
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<FlushResult> SendAsync(CancellationToken cancellationToken)
    {
        _isSending = true;
        try
        {
            await NextTurnAsync().ConfigureAwait(false);

            // Later writes wait for the next flush; otherwise this one would never end under steady load.
            long owed = _plain.AddedBytes;
            FlushResult result = default;
            for (bool isFirst = true; IsOwed(owed, result); isFirst = false)
            {
                if (!isFirst)
                {
                    await NextTurnAsync().ConfigureAwait(false);
                }

                if (_plain.PendingBytes > StepBytes)
                {
                    _loop?.SubmitNow(); // The disk and the peers work while this step is encrypted.
                }

                await _sealer.SealAsync(_plain, StepBytes).ConfigureAwait(false);
                (_output as RingPipeWriter)?.SendNow();
                _plain.ReturnPayloads();
                result = await _output.FlushAsync(cancellationToken).ConfigureAwait(false);
            }

            if (_isCompleted && _error is null)
            {
                await _sealer.SealEndAsync().ConfigureAwait(false);
                _ = await _output.FlushAsync(CancellationToken.None).ConfigureAwait(false);
            }

            return result;
        }
        catch (Exception failure) when (!cancellationToken.IsCancellationRequested)
        {
            _error ??= failure;
            throw;
        }
        finally
        {
            _isSending = false;
            End();
        }
    }

    private bool IsOwed(long owed, in FlushResult last) =>
        IsPending && (_isCompleted || (!last.IsCanceled && _plain.TakenBytes < owed));

    private ValueTask NextTurnAsync()
    {
        if (_loop is null)
        {
            return default;
        }

        ScheduleTurn();
        return _roundEnded.WaitAsync();
    }

    private void End()
    {
        if (_error is not null || _isCompleted)
        {
            _endOfRound.Cancel();
            _plain.Drop();
            _plain.ReturnPayloads();
        }

        if (_isCompleted)
        {
            _output.Complete();
            _ended.TrySetResult();
        }
    }

    private void CheckMayWrite()
    {
        if (_isCompleted)
        {
            throw new InvalidOperationException("the output was completed");
        }
    }
}
