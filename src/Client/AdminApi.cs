using System.Net;
using System.Net.Sockets;
using System.Runtime.CompilerServices;
using System.Security.Authentication;

namespace Ublk.Client;

/// <summary>
/// Sends each request to the first daemon that accepts a connection, beginning with the one that did last.
/// Any thread may call it.
/// </summary>
/// <param name="daemons">At least one.</param>
internal sealed class AdminApi(IReadOnlyList<Daemon> daemons)
{
    private volatile int _preferred;

    public async Task TellAsync(Call call, CancellationToken cancellationToken)
    {
        using Exchange exchange = await SendAsync(call, cancellationToken).ConfigureAwait(false);
    }

    public async Task<T> AskAsync<T>(Call call, CancellationToken cancellationToken)
    {
        using Exchange exchange = await SendAsync(call, cancellationToken).ConfigureAwait(false);
        return await exchange.ReadAsync<T>(cancellationToken).ConfigureAwait(false);
    }

    public async Task<byte[]> FetchAsync(Call call, CancellationToken cancellationToken)
    {
        using Exchange exchange = await SendAsync(call, cancellationToken).ConfigureAwait(false);
        return await exchange.ReadBytesAsync(cancellationToken).ConfigureAwait(false);
    }

    public async IAsyncEnumerable<T> StreamAsync<T>(
        Call call, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        using Exchange exchange = await SendAsync(call, cancellationToken).ConfigureAwait(false);
        await foreach (T item in exchange.StreamAsync<T>(cancellationToken).ConfigureAwait(false))
        {
            yield return item;
        }
    }

    private async Task<Exchange> SendAsync(Call call, CancellationToken cancellationToken)
    {
        (int index, Stream connection) = await ConnectAsync(cancellationToken).ConfigureAwait(false);
        _preferred = index;
        var exchange = new Exchange(daemons[index], connection, call);
        try
        {
            await exchange.SendAsync(cancellationToken).ConfigureAwait(false);
            return exchange;
        }
        catch (Exception failure)
        {
            exchange.Dispose();
            if (failure is ClusterException { Problem.Status: (int)HttpStatusCode.ServiceUnavailable })
            {
                // This node may be cut off from the others, so the caller's next try goes to another.
                _preferred = (index + 1) % daemons.Count;
            }

            throw;
        }
    }

    private async Task<(int Index, Stream Connection)> ConnectAsync(CancellationToken cancellationToken)
    {
        List<(Daemon Daemon, Exception Cause)> failures = [];
        foreach (int index in Enumerable.Range(_preferred, daemons.Count).Select(i => i % daemons.Count))
        {
            try
            {
                return (index, await daemons[index].ConnectAsync(cancellationToken).ConfigureAwait(false));
            }
            catch (Exception failure) when (
                failure is SocketException or IOException or AuthenticationException
                or OperationCanceledException)
            {
                cancellationToken.ThrowIfCancellationRequested();
                failures.Add((daemons[index], failure));
            }
        }

        throw Unreachable(failures);
    }

    private static ClusterException Unreachable(List<(Daemon Daemon, Exception Cause)> failures)
    {
        (Daemon first, Exception cause) = failures[0];
        if (first.Access is not null)
        {
            IEnumerable<string> reasons = failures.Select(failure => $"{failure.Daemon.Name}: " +
                (failure.Cause is OperationCanceledException ? "no answer"
                    : failure.Cause.GetBaseException().Message));
            return new ClusterException(ExitCodes.Failure,
                $"no node answers ({string.Join("; ", reasons)}); the nodes must run with the setting " +
                "'remote'; if their addresses or their authority have changed, use 'qublk access refresh'",
                cause);
        }

        return cause is SocketException { SocketErrorCode: SocketError.AccessDenied }
            ? new ClusterException(ExitCodes.NoPermission,
                $"this user has no permission to use {first.Name}; run as root, or use an access file", cause)
            : new ClusterException(ExitCodes.Failure,
                $"no daemon answers at {first.Name}; start it: systemctl start qublk", cause);
    }
}
