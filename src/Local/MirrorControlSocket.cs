using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Serialization;
using Ublk.Common;
using Ublk.Replication.Runtime;
using Ublk.Wire;
using Ublk.Wire.Transport;

namespace Ublk.Local;

/// <summary>A request to the process that serves a mirror: one line of JSON.</summary>
/// <param name="GrowTo">The volume's new size in bytes.</param>
internal sealed record ControlRequest(long GrowTo);

/// <summary>The answer: one line of JSON.</summary>
/// <param name="Message">The error message; null on success.</param>
internal sealed record ControlAnswer(ExitCode Code, string? Message);

/// <summary>
/// The control socket of the process that serves a mirror. It is in the run directory, which only root can
/// access. Each connection carries one request and one reply.
/// </summary>
internal sealed class MirrorControlSocket : IAsyncDisposable
{
    private const int MaxLineBytes = 4096;
    private const int Backlog = 4;
    private static readonly TimeSpan s_requestLimit = TimeSpan.FromSeconds(5);

    /// <summary>
    /// How long the command waits for a reply. Growing is quick, unless block devices must be zeroed or
    /// replicas fail during the resize.
    /// </summary>
    private static readonly TimeSpan s_answerLimit = TimeSpan.FromSeconds(60);

    private readonly string _path;
    private readonly MirrorTarget _target;
    private readonly TimeProvider _time;
    private readonly Socket _listener;
    private readonly CancellationTokenSource _end = new();
    private readonly Task _running;

    private MirrorControlSocket(string path, Socket listener, MirrorTarget target, TimeProvider time)
    {
        _path = path;
        _listener = listener;
        _target = target;
        _time = time;
        _running = Background.WatchAsync("control socket of the mirror", Task.Run(AcceptAsync), _end.Token);
    }

    /// <summary>Starts listening; replaces a socket left by a dead process.</summary>
    /// <exception cref="CommandException">The path is too long for a socket.</exception>
    public static MirrorControlSocket Open(string path, MirrorTarget target, TimeProvider time)
    {
        UnixDomainSocketEndPoint place = SocketPath.EndPointOf(path);
        File.Delete(path);
        var listener = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        listener.Bind(place);
        listener.Listen(Backlog);
        return new MirrorControlSocket(path, listener, target, time);
    }

    /// <summary>Stops listening; replies that are ready are still sent.</summary>
    public async ValueTask DisposeAsync()
    {
        await _end.CancelAsync();
        await _running;
        _listener.Dispose();
        File.Delete(_path);
        _end.Dispose();
    }

    /// <summary>Asks the process that serves a mirror to make it larger.</summary>
    /// <param name="sizeBytes">The new size.</param>
    /// <exception cref="CommandException">The mirror cannot grow, or its server does not reply.</exception>
    public static async Task GrowAsync(string path, long sizeBytes, TimeProvider time)
    {
        using var limit = new CancellationTokenSource(s_answerLimit, time);
        ControlAnswer? answer = null;
        try
        {
            using var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
            await socket.ConnectAsync(SocketPath.EndPointOf(path), limit.Token);
            await SendAsync(socket, JsonSerializer.SerializeToUtf8Bytes(
                new ControlRequest(sizeBytes), ControlJson.Default.ControlRequest));
            byte[] line = await ReceiveAsync(socket, limit.Token);
            answer = JsonSerializer.Deserialize(line, ControlJson.Default.ControlAnswer);
        }
        catch (OperationCanceledException)
        {
            throw new CommandException(ExitCode.TimedOut,
                $"the mirror has not grown within {s_answerLimit.TotalSeconds} s, and will grow when it can",
                "check 'qublk local show DEVICE', then repeat the resize with the same size");
        }
        catch (Exception failure) when (failure is SocketException or JsonException)
        {
            throw new CommandException(ExitCode.Failure,
                $"the process that serves the mirror does not answer at {path}: {failure.Message}");
        }

        if (answer is not { Code: ExitCode.Success })
        {
            throw new CommandException(answer?.Code ?? ExitCode.Failure,
                answer?.Message ?? "the process that serves the mirror disconnected without a reply");
        }
    }

    private async Task AcceptAsync()
    {
        var answering = new List<Task>();
        try
        {
            while (true)
            {
                Socket socket = await AcceptLoop.NextAsync(
                    $"control socket {_path}", _listener.AcceptAsync, _time, _end.Token);
                answering.RemoveAll(task => task.IsCompleted);
                answering.Add(Background.WatchAsync("request to the mirror", AnswerAsync(socket)));
            }
        }
        catch (OperationCanceledException)
        {
            await Task.WhenAll(answering);
        }
    }

    private async Task AnswerAsync(Socket socket)
    {
        using Socket owned = socket;
        try
        {
            using var limit = new CancellationTokenSource(s_requestLimit, _time);
            byte[] line = await ReceiveAsync(socket, limit.Token);
            ControlRequest? request = JsonSerializer.Deserialize(line, ControlJson.Default.ControlRequest);
            ControlAnswer answer = await TryGrowAsync(request?.GrowTo ?? 0);
            await SendAsync(socket, JsonSerializer.SerializeToUtf8Bytes(
                answer, ControlJson.Default.ControlAnswer));
        }
        catch (Exception failure) when (
            failure is SocketException or JsonException or OperationCanceledException)
        {
            // The client disconnected or sent an invalid request: just close the connection.
        }
    }

    private async Task<ControlAnswer> TryGrowAsync(long sizeBytes)
    {
        try
        {
            await _target.GrowAsync(sizeBytes).WaitAsync(_end.Token);
            return new ControlAnswer(ExitCode.Success, null);
        }
        catch (IOException refusal)
        {
            return new ControlAnswer(ExitCodes.Of(refusal) ?? ExitCode.Failure, refusal.Message);
        }
    }

    private static async Task SendAsync(Socket socket, byte[] line)
    {
        byte[] bytes = [.. line, (byte)'\n'];
        for (int sent = 0; sent < bytes.Length;)
        {
            sent += await socket.SendAsync(bytes.AsMemory(sent));
        }
    }

    // Reads until a newline or the end of the connection.
    private static async Task<byte[]> ReceiveAsync(Socket socket, CancellationToken limit)
    {
        byte[] bytes = new byte[MaxLineBytes];
        int length = 0;
        while (length < bytes.Length)
        {
            int received = await socket.ReceiveAsync(bytes.AsMemory(length), limit);
            length += received;
            if (received == 0 || bytes[length - 1] == (byte)'\n')
            {
                break;
            }
        }

        return bytes[..length];
    }
}

[JsonSerializable(typeof(ControlRequest))]
[JsonSerializable(typeof(ControlAnswer))]
internal sealed partial class ControlJson : JsonSerializerContext;
