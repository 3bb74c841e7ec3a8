using System.Net;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// Asks whether a voter's log answers, on a connection of its own, so that no request of the library waits
/// behind it. The library answers it without a lock and without its disk, in a few bytes.
/// </summary>
internal sealed class VoterProbe(RaftTransport transport, EndPoint voter, TimeProvider time) : IDisposable
{
    private RequestStream? _stream;

    public async Task<bool> AnswersAsync(CancellationToken cancellationToken)
    {
        Task<int> probe = AskAsync(cancellationToken);
        await ((Task)probe).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (probe.IsCompletedSuccessfully && await probe > 0)
        {
            return true;
        }

        if (Interlocked.Exchange(ref _stream, null) is { } broken)
        {
            await broken.DisposeAsync();
        }

        return false;
    }

    public void Dispose() => _stream?.Dispose();

    private async Task<int> AskAsync(CancellationToken cancellationToken)
    {
        _stream ??= new RequestStream(
            transport, voter, await transport.DialAsync(voter, transport.ProbeLimit, cancellationToken), time)
        {
            IsProbe = true,
        };
        await _stream.WriteAsync(new[] { RaftStream.GetMetadata }, cancellationToken);
        return await _stream.ReadAsync(new byte[64], cancellationToken);
    }
}
