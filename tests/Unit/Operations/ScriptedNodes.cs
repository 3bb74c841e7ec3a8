using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Tests.Unit.Operations;

/// <summary>Nodes that answer, freeze, or are unreachable, as a test chooses.</summary>
internal sealed class ScriptedNodes : IRpcClient
{
    private readonly ConcurrentDictionary<string, TaskCompletionSource> _frozen =
        new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, string> _problems = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, int> _asked = new(StringComparer.Ordinal);

    public ScriptedNodes(params string[] names) => All =
    [
        .. names.Select((name, i) => new NodeRecord
        {
            Id = (uint)i + 1, Name = name, Address = $"{name}.example:7450", Keys = [], Version = 1,
        }),
    ];

    public IReadOnlyList<NodeRecord> All { get; }

    /// <summary>How often a node was asked.</summary>
    public int AskedCount(string name) => _asked.GetValueOrDefault(name);

    public void Freeze(string name) => _frozen[name] = new TaskCompletionSource();

    /// <summary>The node resumes, and returns its pending requests too.</summary>
    public void Thaw(string name)
    {
        _ = _problems.TryRemove(name, out _);
        if (_frozen.TryRemove(name, out TaskCompletionSource? frozen))
        {
            frozen.SetResult();
        }
    }

    /// <summary>The node's pending and future requests fail.</summary>
    public void Fail(string name, string problem)
    {
        _problems[name] = problem;
        if (_frozen.TryRemove(name, out TaskCompletionSource? frozen))
        {
            frozen.SetResult();
        }
    }

    public async Task<TResponse> AskAsync<TRequest, TResponse>(
        NodeRecord node, Rpc<TRequest, TResponse> rpc, TRequest request, CancellationToken cancellationToken)
    {
        _ = _asked.AddOrUpdate(node.Name, 1, (_, count) => count + 1);
        if (_frozen.TryGetValue(node.Name, out TaskCompletionSource? frozen))
        {
            await frozen.Task;
        }

        return _problems.TryGetValue(node.Name, out string? problem)
            ? throw new CommandException(ExitCode.TimedOut, problem)
            : (TResponse)(object)new NodeReport
            {
                Node = node.Id, Version = "0.1.0", FreeBytes = 1, TotalBytes = 2,
                CertificateExpiresAt = DateTimeOffset.MaxValue, Orphans = [], Replicas = [],
                Attachments = [],
            };
    }

    public Task ReadAsync(
        NodeRecord node, string path, string source, long offsetBytes, Memory<byte> buffer,
        CancellationToken cancellationToken) => throw new NotSupportedException();
}
