using Ublk.Node.Drills.History;

namespace Ublk.Tests.Unit.Drills;

/// <summary>Seeded histories of registers that work, as the nodes of a drill record them.</summary>
internal static class Histories
{
    /// <summary>Requests overlap, some writes end in doubt, and each node's clock is off.</summary>
    public static MergedHistory Of(int seed, int requests, int blocks)
    {
        var random = new Random(seed);
        List<(long AtNs, int Node, HistoryEvent Start, HistoryEvent End)> planned = [];
        for (int i = 0; i < requests; i++)
        {
            (bool isWrite, int node) = (random.Next(5) < 2, random.Next(2));
            var start = new HistoryEvent
            {
                Index = 0, Process = i, Node = $"n{node}", Type = EventType.Invoke, Block =
                    random.Next(blocks),
                F = isWrite ? RequestKind.Write : RequestKind.Read, Value = isWrite ? i + 1 : null,
                TimeNs = (i * 100) + random.Next(100),
            };
            EventType failure = isWrite ? EventType.Info : EventType.Fail;
            HistoryEvent end = start with
            {
                TimeNs = start.TimeNs + 2 + random.Next(250),
                Type = random.Next(10) > 0 ? EventType.Ok : failure,
            };

            // A write in doubt takes effect at any later time, perhaps after the history's end.
            planned.Add((random.NextInt64(
                start.TimeNs + 1, end.Type == EventType.Info ? requests * 300 : end.TimeNs),
                node, start, end));
        }

        long[] values = new long[blocks];
        List<HistoryEvent> events = [];
        foreach ((_, int node, HistoryEvent start, HistoryEvent end) in planned.OrderBy(one => one.AtNs))
        {
            values[start.Block] = start.Value ?? values[start.Block];
            long skewNs = (node * 5000) + (seed % 21) - 10 + (node * (10 - (seed % 21)));
            events.Add(start with { TimeNs = start.TimeNs + skewNs });
            events.Add(end with
            {
                TimeNs = end.TimeNs + skewNs, Value = end.Type == EventType.Fail ? null : values[start.Block],
            });
        }

        NodeHistory NodeOf(int node) => new(
            $"n{node}", [.. events.Where(one => one.Node == $"n{node}").OrderBy(one => one.TimeNs)],
            OffsetNs: node * -5000, UncertaintyNs: node == 0 ? 10 : 0);
        return new MergedHistory([NodeOf(0), NodeOf(1)]);
    }
}
