using System.Threading.Channels;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Uring.Native;
using Ublk.Wire;

namespace Ublk.Node.Audit;

/// <summary>
/// A node's durable record of who did what and when. Records wait in a bounded queue, so no caller blocks on
/// the disk; they are written once the daemon has a node. Thread-safe.
/// </summary>
/// <param name="data">The node's data directory.</param>
internal sealed class AuditLog(string data, AuditLimits limits, TimeProvider time)
{
    private const int MostWaiting = 4096;
    private const int MostCharacters = 2000;

    private static readonly TimeSpan s_syncLimit = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_retry = TimeSpan.FromSeconds(2);

    private readonly AuditSegments _segments = new(Path.Combine(Path.GetFullPath(data), "audit"));
    private readonly Channel<Waiting> _waiting = Channel.CreateBounded<Waiting>(MostWaiting);
    private readonly TaskCompletionSource<AuditHead> _found =
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    private TaskCompletionSource _grown = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile AuditTail? _tail;
    private volatile string? _problem;
    private volatile Task? _writing;
    private (string Name, ulong Nonce) _node;
    private int _dropped;

    /// <summary>Reads a page of a node's log.</summary>
    public static Rpc<AuditRequest, AuditPage> Rpc { get; } =
        new("v1/audit/read", AuditJson.Default.AuditRequest, AuditJson.Default.AuditPage);

    /// <summary>The last durable record.</summary>
    public AuditHead Head => _tail?.Head ?? AuditChain.Start;

    /// <summary>The last record of the daemon's earlier runs, once the log is open.</summary>
    public Task<AuditHead> Found => _found.Task;

    /// <summary>Completes when more records are durable. Take it before reading.</summary>
    public Task Grown => Volatile.Read(ref _grown).Task;

    /// <summary>Why the last write failed; null if it succeeded.</summary>
    public string? Problem => _problem;

    /// <summary>Called when writes begin to fail.</summary>
    public Action<string>? OnProblem { get; init; }

    /// <summary>Begins to write.</summary>
    /// <param name="nonce">Identifies this run of the daemon.</param>
    public void Open(string node, ulong nonce)
    {
        _node = (node, nonce);
        Add(EventKinds.DaemonStarted, node, $"the daemon has started, version {ProgramVersion.Text}");
        _writing = Background.WatchAsync("writer of the audit log", Task.Run(WriteAsync));
    }

    /// <summary>Writes what waits, as far as the disk lets it.</summary>
    public async Task CloseAsync()
    {
        Add(EventKinds.DaemonStopped, _node.Name ?? "", "the daemon has stopped");
        _ = _waiting.Writer.TryComplete();
        if (_writing is { } writing)
        {
            await writing.WaitAtMostAsync(s_syncLimit, time);
        }
    }

    /// <summary>Queues a record.</summary>
    public void Add(EventKind kind, string subject, string text) => Add(kind, subject, text, null);

    /// <summary>Queues a record of what somebody did.</summary>
    public void Add(EventKind kind, string subject, string text, Caller? caller) =>
        _ = Enqueue(RecordOf(kind, subject, text, caller));

    /// <summary>
    /// Adds a record, and waits until it is durable. Before there is a node, it only queues.
    /// </summary>
    /// <exception cref="IOException">The record is not durable.</exception>
    public async Task AppendAsync(EventKind kind, string subject, string text, string? drill, Caller? caller)
    {
        Task<string?> written = Enqueue(RecordOf(kind, subject, text, caller) with { Drill = drill });
        if (_writing is null)
        {
            return;
        }

        await written.WaitAtMostAsync(s_syncLimit, time);
        string? problem = written.IsCompleted ? await written : "its disk is too slow";
        if (problem is not null)
        {
            throw new IOException(problem);
        }
    }

    /// <summary>Reads durable records. Blocks.</summary>
    public AuditPage Read(AuditRequest request) => _tail is { } tail
        ? tail.Read(request) ?? _segments.Read(request, tail.Head)
        : _segments.Read(request, _segments.ReadHead()); // Other nodes ask before the log is open.

    private AuditRecord RecordOf(EventKind kind, string subject, string text, Caller? caller = null) => new()
    {
        Seq = 0, PreviousSha256 = "", Node = "", DaemonNonce = 0, At = time.GetUtcNow(),
        BoottimeNs = BootClock.NowNs, BootId = BootClock.BootId, Kind = kind.Name, Subject = subject,
        Text = text.Length <= MostCharacters ? text : text[..MostCharacters] + "...",
        Uid = caller?.Uid, Login = caller?.Login, Access = caller?.Access, From = caller?.From,
    };

    private Task<string?> Enqueue(AuditRecord record)
    {
        var waiting = new Waiting(record, new(TaskCreationOptions.RunContinuationsAsynchronously));
        if (!_waiting.Writer.TryWrite(waiting))
        {
            _ = Interlocked.Increment(ref _dropped);
            waiting.Written.SetResult("too many records wait for its disk");
        }

        return waiting.Written.Task;
    }

    private async Task WriteAsync()
    {
        AuditWriter? writer = null;

        // After a failure it retries without a new record, so that the problem ends with its cause.
        while (_problem is not null ? !_waiting.Reader.Completion.IsCompleted
            : await _waiting.Reader.WaitToReadAsync())
        {
            List<Waiting> batch = [];
            while (batch.Count < MostWaiting && _waiting.Reader.TryRead(out Waiting? next))
            {
                batch.Add(next);
            }

            try
            {
                // First, so that a log that cannot be written can still be read.
                _tail = writer is null ? FindTail() : _tail;
                Write(writer ??= new AuditWriter(_segments, Head, limits), batch);
                _problem = null;
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is not null)
            {
                if (_problem is null)
                {
                    OnProblem?.Invoke(failure.Message);
                }

                writer?.Dispose();
                (writer, _problem) = (null, failure.Message);
                _ = Interlocked.Add(ref _dropped, batch.Count);
            }

            batch.ForEach(one => one.Written.SetResult(_problem));
            if (_problem is not null)
            {
                await Task.Delay(s_retry, time);
            }
        }

        writer?.Dispose();
    }

    private AuditTail FindTail()
    {
        (AuditHead head, string? kind) = _segments.ReadLast();
        if (_found.TrySetResult(head) && kind is not null && kind != EventKinds.DaemonStopped.Name)
        {
            // A quick restart is over before any other node notices it.
            Add(EventKinds.DaemonDied, _node.Name,
                $"the daemon of node {_node.Name} did not stop cleanly: it crashed or was killed, or its " +
                "host went down; it runs again; see 'journalctl -u qublk' there");
        }

        return new AuditTail(head, []);
    }

    private void Write(AuditWriter writer, List<Waiting> batch)
    {
        int dropped = Volatile.Read(ref _dropped);
        string?[] losses =
        [
            dropped == 0 ? null : $"up to {dropped} records could not be written",
            writer.Rotate() is { } last ? AuditChain.RemovalUpTo(last) : null,
        ];
        List<AuditRecord> stored = writer.Append(losses.OfType<string>()
            .Select(loss => RecordOf(EventKinds.AuditDropped, _node.Name, loss))
            .Concat(batch.Select(one => one.Record))
            .Select(record => record with { Node = _node.Name, DaemonNonce = _node.Nonce }));
        _tail = _tail!.With(stored, writer.Head);
        Interlocked.Exchange(ref _grown, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();
        _ = Interlocked.Add(ref _dropped, -dropped);
    }

    private sealed record Waiting(AuditRecord Record, TaskCompletionSource<string?> Written);
}
