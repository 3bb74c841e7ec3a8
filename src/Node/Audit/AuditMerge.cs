using System.Runtime.CompilerServices;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Audit;

/// <summary>Reads the audit logs of several nodes as one, in the order of their clocks.</summary>
/// <param name="nodes">Gives the names of the nodes now.</param>
/// <param name="read">Reads a page of a node's log.</param>
/// <param name="remark">Is told when a node's records are missing, and when they come after all.</param>
internal sealed class AuditMerge(
    Func<CancellationToken, Task<IEnumerable<string>>> nodes,
    Func<string, AuditRequest, CancellationToken, Task<AuditPage>> read, Action<string> remark,
    TimeProvider time)
{
    private static readonly TimeSpan s_round = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_settled = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_longPatience = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_shortPatience = TimeSpan.FromSeconds(2);

    // Sorted, so that records with the same time have the same order for every reader.
    private readonly SortedDictionary<string, Source> _sources = new(StringComparer.Ordinal);
    private bool _isCutOff;

    /// <summary>The worst failure among the nodes whose records are missing.</summary>
    public ExitCode Outcome => _sources.Values.Max(source => source.Failure) ?? ExitCode.Success;

    /// <summary>The records from some time until now.</summary>
    public async IAsyncEnumerable<AuditRecord> ReadAsync(
        DateTimeOffset since, [EnumeratorCancellation] CancellationToken ended)
    {
        await BeginAsync(since, ended);
        while (await NextAsync(DateTimeOffset.MaxValue, ended) is { } record)
        {
            yield return record;
        }
    }

    /// <summary>The records from some time on, for ever: it outlasts any daemon.</summary>
    public async IAsyncEnumerable<AuditRecord> FollowAsync(
        DateTimeOffset since, [EnumeratorCancellation] CancellationToken ended)
    {
        DateTimeOffset horizon = time.GetUtcNow() - s_settled;
        await BeginAsync(since, ended);
        while (true)
        {
            while (await NextAsync(horizon, ended) is { } record)
            {
                yield return record;
            }

            // A new record waits one round: by then, every node has told what happened before it.
            await Task.Delay(s_round, time, ended);
            horizon = _sources.Values.SelectMany(source => source.Cursor.Records).Select(one => one.At)
                .Append(time.GetUtcNow() - s_settled).Max();
            if (await TryListAsync(since, ended))
            {
                await FetchAllAsync(s_shortPatience, ended);
            }
        }
    }

    private async Task BeginAsync(DateTimeOffset since, CancellationToken ended)
    {
        await ListAsync(since, ended);
        await FetchAllAsync(s_longPatience, ended);
    }

    private async Task<AuditRecord?> NextAsync(DateTimeOffset horizon, CancellationToken ended)
    {
        foreach (Source source in _sources.Values)
        {
            while (source is { Cursor: { HasMore: true, Records.Count: 0 }, Failure: null })
            {
                await AskAsync(source, s_longPatience, ended);
                await TakeAsync(source);
            }
        }

        Queue<AuditRecord>? first = _sources.Values.Select(source => source.Cursor.Records)
            .Where(records => records.Count > 0).MinBy(records => records.Peek().At);
        return first?.Peek().At <= horizon ? first.Dequeue() : null;
    }

    private async Task ListAsync(DateTimeOffset since, CancellationToken ended)
    {
        string[] names = [.. await nodes(ended)];
        foreach (string name in names)
        {
            _ = _sources.TryAdd(name, new Source(name, new AuditCursor(since)));
        }

        // The place of a node that has left is kept: the list may come from an old copy of the metadata.
        foreach (Source source in _sources.Values)
        {
            source.IsListed = names.Contains(source.Name, StringComparer.Ordinal);
        }
    }

    private async Task<bool> TryListAsync(DateTimeOffset since, CancellationToken ended)
    {
        try
        {
            await ListAsync(since, ended);
            _isCutOff = false;
        }
        catch (CommandException failure) when (failure.Code != ExitCode.NoPermission)
        {
            if (!_isCutOff)
            {
                remark($"waiting for this node's daemon; no event is lost meanwhile: {failure.Message}");
            }

            _isCutOff = true;
        }

        return !_isCutOff;
    }

    private async Task FetchAllAsync(TimeSpan patience, CancellationToken ended)
    {
        Source[] due = [.. _sources.Values.Where(
            source => source.IsListed && source.Cursor is not { HasMore: true, Records.Count: > 0 })];

        // A node that hangs holds up one round for each question, not every round.
        await Task.WhenAll(due.Where(source => source.Asking is null)
            .Select(source => AskAsync(source, patience, ended)));
        foreach (Source source in due)
        {
            await TakeAsync(source);
        }
    }

    private async Task AskAsync(Source source, TimeSpan patience, CancellationToken ended)
    {
        source.Asking = read(source.Name, source.Cursor.Next, ended);
        await source.Asking.WaitAtMostAsync(patience, time, ended);
        ended.ThrowIfCancellationRequested();
    }

    private async Task TakeAsync(Source source)
    {
        Task<AuditPage> asking = source.Asking!;
        if (!asking.IsCompleted)
        {
            Miss(source, ExitCode.TimedOut, "it does not answer");
            return;
        }

        source.Asking = null;
        try
        {
            source.Cursor.Take(await asking);
            if (source.Failure is not null)
            {
                remark($"node {source.Name} answers again; the events that were missing follow");
            }

            source.Failure = null;
        }
        catch (CommandException failure)
        {
            Miss(source, failure.Code, failure.Message);
        }
    }

    private void Miss(Source source, ExitCode code, string why)
    {
        if (source.Failure is null)
        {
            remark($"the events of node {source.Name} are missing: {why}");
        }

        source.Failure = code;
    }

    private sealed record Source(string Name, AuditCursor Cursor)
    {
        public bool IsListed { get; set; }

        public Task<AuditPage>? Asking { get; set; }

        public ExitCode? Failure { get; set; }
    }
}
