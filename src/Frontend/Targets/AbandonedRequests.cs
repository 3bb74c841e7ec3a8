using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Targets;

/// <summary>The completion of requests whose client may go away.</summary>
internal interface IClientCompletion : IBlockCompletion
{
    /// <summary>Whether a request will never be answered, and so need not begin.</summary>
    bool IsAbandoned(ulong token);
}

/// <summary>Ends the work that a client has left behind.</summary>
internal static class AbandonedRequests
{
    public static bool HasAbandoned(this IBlockCompletion completion, ulong token) =>
        completion is IClientCompletion client && client.IsAbandoned(token);

    /// <summary>Completes them with <see cref="BlockStatus.Gone"/>. The others keep their order.</summary>
    public static void DropAbandoned(this Queue<(BlockRequest Request, IBlockCompletion Completion)> waiting)
    {
        List<(BlockRequest Request, IBlockCompletion Completion)> dropped = [];
        for (int left = waiting.Count; left > 0; left--)
        {
            var next = waiting.Dequeue();
            if (next.Completion.HasAbandoned(next.Request.Token))
            {
                dropped.Add(next);
            }
            else
            {
                waiting.Enqueue(next);
            }
        }

        // Last, because a completion may submit another request.
        dropped.ForEach(one => one.Completion.OnBlockCompleted(one.Request.Token, BlockStatus.Gone));
    }
}
