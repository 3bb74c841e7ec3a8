using Ublk.Common;
using Ublk.Wire;

namespace Ublk.ControlPlane.Client;

/// <summary>
/// The way to a remote cluster: to the first of its nodes that completes a handshake. A command stays with
/// that node while it can be reached, because only its coordinator knows a running drill. Thread-safe.
/// </summary>
internal sealed class ClusterLink(AccessFile file, TimeProvider time) : IAdminLink
{
    // A dead host answers nothing, so the next node is tried meanwhile. Source: RFC 8305, 5.
    private static readonly TimeSpan s_headStart = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_limit = TimeSpan.FromSeconds(10);

    private readonly NodeDialer _dialer = new(file, time);
    private volatile int _current;
    private volatile bool _isChosen;

    public string Place => file.Addresses[_current];

    public async ValueTask<Stream> ConnectAsync(CancellationToken cancellationToken)
    {
        int count = file.Addresses.Count;
        int first = _current;
        using var race = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        List<Task<Attempt>> running = [];
        List<Attempt> failed = [];
        try
        {
            while (failed.Count < count)
            {
                int begun = running.Count + failed.Count;
                if (begun < count)
                {
                    running.Add(TryAsync((first + begun) % count, race.Token));
                }

                Task any = Task.WhenAny(running);
                bool mayGoOn = begun + 1 < count && !(begun == 0 && _isChosen);
                await any.WaitAtMostAsync(mayGoOn ? s_headStart : Timeout.InfiniteTimeSpan, time, race.Token);
                cancellationToken.ThrowIfCancellationRequested();
                if (running.Find(one => one.IsCompleted) is { } ended)
                {
                    _ = running.Remove(ended);
                    Attempt attempt = await ended;
                    if (attempt.Stream is { } stream)
                    {
                        (_current, _isChosen) = (attempt.Index, true);
                        return stream;
                    }

                    failed.Add(attempt);
                }
            }
        }
        finally
        {
            await race.CancelAsync();
            Background.Start("closing of spare connections", CloseAsync(running), CancellationToken.None);
        }

        IEnumerable<string> problems =
            failed.OrderBy(one => one.Index).Select(one => $"{file.Addresses[one.Index]}: {one.Problem}");
        throw new CommandException(ExitCode.Failure,
            $"no node of the cluster can be reached: {string.Join("; ", problems)}",
            "check that the daemons run with the setting 'remote', and that no firewall blocks the port");
    }

    public bool TryAnother(int tried)
    {
        if (tried >= file.Addresses.Count)
        {
            return false;
        }

        (_current, _isChosen) = ((_current + 1) % file.Addresses.Count, false);
        return true;
    }

    public void Dispose() => _dialer.Dispose();

    private static async Task CloseAsync(List<Task<Attempt>> late)
    {
        foreach (Attempt attempt in await Task.WhenAll(late))
        {
            if (attempt.Stream is { } stream)
            {
                await stream.DisposeAsync();
            }
        }
    }

    private async Task<Attempt> TryAsync(int index, CancellationToken cancellationToken)
    {
        using var limit = new CancellationTokenSource(s_limit, time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, cancellationToken);
        try
        {
            Stream stream = await _dialer.DialAsync(file.Addresses[index], both.Token);
            return new Attempt(index, stream, null);
        }
        catch (Exception failure) when (failure is IOException or OperationCanceledException)
        {
            return new Attempt(index, null,
                failure is IOException ? failure.Message : $"no answer within {s_limit.Seconds} s");
        }
    }

    private sealed record Attempt(int Index, Stream? Stream, string? Problem);
}
