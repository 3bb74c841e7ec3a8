using System.Text.Json;

namespace Ublk.ControlSim;

/// <summary>A daemon's calls. One that its caller has given up may still be carried out.</summary>
internal sealed class ModelNetwork(Daemon own) : IRpcClient
{
    private const int ConnectMs = 3000;

    private World World => own.World;

    public Task<TResponse> AskAsync<TRequest, TResponse>(
        NodeRecord node, Rpc<TRequest, TResponse> rpc, TRequest request, CancellationToken cancellationToken)
    {
        return CallAsync(
            own.Cluster.HostOf(node.Id), (long)rpc.Limit.TotalMilliseconds,
            (peer, ended) => World.UsesJson
                ? InJsonAsync(peer, ended) : peer.Context.Rpcs.AnswerAsync(rpc, request, ended),
            Silence, cancellationToken);

        async Task<TResponse> InJsonAsync(Daemon peer, CancellationToken ended)
        {
            byte[] body = request is null ? [] : JsonSerializer.SerializeToUtf8Bytes(request, rpc.Request);
            return RpcRoutes.Read(await peer.Context.Rpcs.AnswerAsync(rpc.Path, body, ended), rpc.Response);
        }
    }

    public async Task ReadAsync(
        NodeRecord node, string path, string source, long offsetBytes, Memory<byte> buffer,
        CancellationToken cancellationToken)
    {
        async Task<byte[]> AnswerAsync(Daemon peer, CancellationToken ended)
        {
            byte[] bytes = new byte[buffer.Length];
            await peer.Context.Rpcs.ReaderOf(path)!(source, offsetBytes, bytes, ended);
            return bytes;
        }

        Host to = own.Cluster.HostOf(node.Id);
        (await CallAsync(to, 60_000, AnswerAsync, Silence, cancellationToken)).CopyTo(buffer);
    }

    public static Exception Silence(Host host) =>
        new CommandException(ExitCode.TimedOut, $"node {host.Name} does not answer");

    public int LatencyTo(Host other) =>
        World.Random.Next(1, (own.Host.IsLossy || other.IsLossy) && World.Random.OneIn(4) ? 4000 : 8);

    /// <summary>Lets something happen in another daemon, unless the message is lost.</summary>
    public void Send(Daemon to, Action arrive, bool isHeartbeat = false)
    {
        if (!own.Time.IsDead && (own.Host.Reaches(to.Host) ||
            (isHeartbeat && World.Check<LinkCheck>().PassesHeartbeat(own.Host, to.Host))))
        {
            to.Time.After(to == own ? 1 : LatencyTo(to.Host), arrive);
        }
    }

    public Task<T> CallAsync<T>(
        Host to, long limitMs, Func<Daemon, CancellationToken, Task<T>> handle, Func<Host, Exception> silence,
        CancellationToken cancellationToken)
    {
        if (cancellationToken.IsCancellationRequested)
        {
            return Task.FromCanceled<T>(cancellationToken);
        }

        var reply = new TaskCompletionSource<T>();
        var abandoned = new CancellationTokenSource();
        Daemon? peer = own.Host.Calls(to) && !Breaks(to) ? to.Daemon : null;
        CancellationTokenRegistration cancelling = cancellationToken.Register(() =>
        {
            Abandon();
            _ = reply.TrySetCanceled(cancellationToken);
        });
        if (peer is null)
        {
            own.Time.After(own.Host.Calls(to) ? 2 : Math.Min(limitMs, ConnectMs), GiveUp);
            return reply.Task;
        }

        LinkedListNode<Action> reset = peer.AtDeath.AddLast(() => peer.Network.Send(own, GiveUp));
        LinkedListNode<Action> closed = own.AtDeath.AddLast(Abandon);
        own.Time.After(limitMs, GiveUp);
        Send(peer, () => _ = AnswerAsync());
        return reply.Task;

        void Abandon()
        {
            if (peer is not null)
            {
                Send(peer, abandoned.Cancel);
            }
        }

        void GiveUp()
        {
            if (!reply.Task.IsCompleted)
            {
                Abandon();
                reply.SetException(silence(to));
            }
        }

        async Task AnswerAsync()
        {
            Action arrive;
            try
            {
                T answer = await handle(peer, abandoned.Token);
                arrive = () => reply.TrySetResult(answer);
            }
            catch (Exception failure)
            {
                Exception told = abandoned.IsCancellationRequested ? silence(to) : RefusalOf(failure);
                arrive = () => reply.TrySetException(told);
            }

            peer.AtDeath.Remove(reset);
            own.AtDeath.Remove(closed);

            // The reply may be lost, so the caller can cancel until it has arrived.
            arrive += () => cancelling.Unregister();
            peer.Network.Send(own, Breaks(to) ? GiveUp : arrive);
        }
    }

    private bool Breaks(Host to) =>
        to != own.Host && (own.Host.IsLossy || to.IsLossy) && World.Random.OneIn(8);

    private Exception RefusalOf(Exception failure)
    {
        if (Problems.Of(failure) is not { } problem)
        {
            World.OnDefect(failure);
            return failure;
        }

        return CommandException.FromMessage(
            (ExitCode)problem.ExitCode, problem.Detail, problem.Advice, problem.Reason);
    }
}
