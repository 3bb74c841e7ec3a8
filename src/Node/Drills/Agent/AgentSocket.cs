using System.Buffers;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Wire;
using Ublk.Wire.Transport;

namespace Ublk.Node.Drills.Agent;

/// <summary>
/// Questions to the agent, over its unix socket. A connection carries one: the path, a line feed and the
/// order; then an exit code in one byte, and the answer or an error's text.
/// </summary>
/// <param name="run">The node's run directory.</param>
internal sealed class AgentSocket(string run, TimeProvider time)
{
    private const int PartBytes = 4096;

    public string Path { get; } = System.IO.Path.Combine(run, "drill.sock");

    /// <summary>Answers questions until it is cancelled.</summary>
    public static async Task ServeAsync(
        Socket listener, RpcRoutes routes, TimeProvider time, CancellationToken ending)
    {
        while (true)
        {
            Socket socket = await AcceptLoop.NextAsync("drill agent", listener.AcceptAsync, time, ending);
            Background.Start("request to the drill agent", AnswerAsync(socket, routes, ending), ending);
        }
    }

    /// <summary>Asks the agent.</summary>
    /// <exception cref="CommandException">It refused, or did not answer.</exception>
    public async Task<TResponse> AskAsync<TRequest, TResponse>(
        Rpc<TRequest, TResponse> rpc, TRequest peerRequest)
    {
        // Shorter than the coordinator's wait, so that it learns which process is silent.
        using var limit = new CancellationTokenSource(rpc.Limit * 0.8, time);
        using var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            await socket.ConnectAsync(SocketPath.EndPointOf(Path), limit.Token);
            byte[] body = JsonSerializer.SerializeToUtf8Bytes(peerRequest, rpc.Request);
            await SendAsync(socket, [.. Encoding.UTF8.GetBytes(rpc.Path + '\n'), .. body], limit.Token);
            return await ReceiveAsync(socket, limit.Token) switch
            {
                [0, .. byte[] answer] => RpcRoutes.Read(answer, rpc.Response),
                [byte code, .. byte[] text] =>
                    throw new CommandException((ExitCode)code, Encoding.UTF8.GetString(text)),
                _ => throw new IOException("the agent closed the connection"),
            };
        }
        catch (Exception failure) when (
            failure is SocketException or IOException or OperationCanceledException)
        {
            throw new CommandException(limit.IsCancellationRequested ? ExitCode.TimedOut : ExitCode.Failure,
                "its drill agent does not answer", "start it: systemctl enable --now qublk-drill.service");
        }
    }

    private static async Task AnswerAsync(Socket socket, RpcRoutes routes, CancellationToken ending)
    {
        using Socket owned = socket;
        byte[] reply;
        try
        {
            byte[] request = await ReceiveAsync(socket, ending);
            int end = Array.IndexOf(request, (byte)'\n');
            string path = Encoding.UTF8.GetString(request, 0, Math.Max(end, 0));
            reply = [0, .. await routes.AnswerAsync(path, request[(end + 1)..], ending)];
        }
        catch (Exception failure) when (failure is not OutOfMemoryException)
        {
            reply = [(byte)(ExitCodes.Of(failure) ?? ExitCode.Failure),
                .. Encoding.UTF8.GetBytes(failure.Message)];
        }

        // The asker may be gone: a fault can kill it.
        await SendAsync(socket, reply, ending).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private static async Task SendAsync(Socket socket, byte[] bytes, CancellationToken cancellationToken)
    {
        for (int sent = 0; sent < bytes.Length;)
        {
            sent += await socket.SendAsync(bytes.AsMemory(sent), cancellationToken);
        }

        socket.Shutdown(SocketShutdown.Send);
    }

    private static async Task<byte[]> ReceiveAsync(Socket socket, CancellationToken cancellationToken)
    {
        var all = new ArrayBufferWriter<byte>();
        while (await socket.ReceiveAsync(all.GetMemory(PartBytes), cancellationToken) is
            > 0 and int count)
        {
            all.Advance(count);
        }

        return all.WrittenSpan.ToArray();
    }
}
