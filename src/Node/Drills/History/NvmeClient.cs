using System.Buffers.Binary;
using System.Net;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Drills.History;

/// <summary>
/// An NVMe host with a path to each node. Like Linux with the printed options, it reconnects, and repeats a
/// request on any path until one answers it. It keeps the first namespace that it sees. Thread-safe.
/// </summary>
internal sealed class NvmeClient : IAsyncDisposable
{
    private const int PathError = 0x300;
    private const uint KeepAliveMs = NvmeView.KeepAliveSeconds * 1000;

    private static readonly TimeSpan s_answerLimit = TimeSpan.FromMilliseconds(KeepAliveMs);
    private static readonly TimeSpan s_reconnectPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_retryPause = TimeSpan.FromMilliseconds(20);

    private readonly (string Subsystem, string Host) _names;
    private readonly TimeProvider _time;
    private readonly NvmeClientQueue?[] _paths;
    private readonly CancellationTokenSource _ending = new();
    private readonly Task _running;
    private uint _namespace;
    private int _current;

    public NvmeClient(IReadOnlyList<EndPoint> nodes, string subsystem, string host, TimeProvider time)
    {
        (_names, _time, _paths) = ((subsystem, host), time, new NvmeClientQueue?[nodes.Count]);
        _running = Task.WhenAll(nodes.Select(KeepPathAsync));
    }

    /// <summary>Returns the status of a request for one block of the volume; 0 for success.</summary>
    /// <exception cref="IOException">The client was disposed.</exception>
    public async Task<int> TransferAsync(bool isWrite, long offset, Memory<byte> block, bool isFua = false)
    {
        const byte Write = 1, Read = 2;
        ulong first = (ulong)(offset / block.Length);
        for (int at = _current; !_ending.IsCancellationRequested; at = (at + 1) % _paths.Length)
        {
            if (Volatile.Read(ref _paths[at]) is { } path)
            {
                Task<(int Status, uint)> answer = path.SendAsync(isWrite
                    ? new(Write, _namespace, first, isFua ? 1u << 30 : 0) { Data = block }
                    : new(Read, _namespace, first) { Into = block });
                if (await ExitCodes.ProblemOfAsync(answer) is null &&
                    (await answer).Status is var status && (status & ~0xff) != PathError)
                {
                    _current = at;
                    return status;
                }
            }

            await Task.Delay(s_retryPause, _time);
        }

        throw new IOException("the host has disconnected");
    }

    public async ValueTask DisposeAsync()
    {
        if (!_ending.IsCancellationRequested)
        {
            await _ending.CancelAsync();
            await _running;
            _ending.Dispose();
        }
    }

    // The list may also have a fenced namespace, which cannot be identified.
    private static async Task<uint> FindNamespaceAsync(NvmeClientQueue admin, CancellationToken limit)
    {
        const byte Identify = 0x06, NamespaceList = 2, NamespaceNames = 3;
        byte[] list = new byte[4096], names = new byte[4096];
        _ = await admin.RequireAsync(new(Identify, 0, NamespaceList) { Into = list }, limit);
        uint first = BinaryPrimitives.ReadUInt32LittleEndian(list);
        (int status, _) =
            await admin.SendAsync(new(Identify, first, NamespaceNames) { Into = names }).WaitAsync(limit);
        return status == 0 ? first : BinaryPrimitives.ReadUInt32LittleEndian(list.AsSpan(4));
    }

    private async Task KeepPathAsync(EndPoint node, int at)
    {
        while (!_ending.IsCancellationRequested)
        {
            await RunPathAsync(node, at).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            _paths[at] = null;
            await Task.Delay(s_reconnectPause, _time, _ending.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task RunPathAsync(EndPoint node, int at)
    {
        const byte KeepAlive = 0x18;
        const ulong Configuration = 0x14ul << 32;
        using NvmeClientQueue admin = new(), io = new();
        using var late = new CancellationTokenSource(3 * s_answerLimit, _time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(late.Token, _ending.Token);
        (CancellationToken limit, (string subsystem, string host)) = (both.Token, _names);
        await admin.OpenAsync(node, limit);
        uint controller =
            await admin.RequireAsync(NvmeCall.Connect(subsystem, host, null, KeepAliveMs), limit);
        _ = await admin.RequireAsync(new(NvmeCall.Fabrics, 0, Configuration, Dword12: 1), limit);
        _ = Interlocked.CompareExchange(ref _namespace, await FindNamespaceAsync(admin, limit), 0);
        await io.OpenAsync(node, limit);
        _ = await io.RequireAsync(NvmeCall.Connect(subsystem, host, (ushort)controller, 0), limit);
        Volatile.Write(ref _paths[at], io);
        do
        {
            late.CancelAfter(1.5 * s_answerLimit);
            _ = await admin.RequireAsync(new(KeepAlive, 0), limit);
        }
        while (await Task.WhenAny(io.Lost, Task.Delay(s_answerLimit / 2, _time, limit)) != io.Lost &&
            !limit.IsCancellationRequested);
    }
}
