using Ublk.Frontend.Targets;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Nbd;

/// <summary>
/// Passes the requests of all clients of one export to its target, and queues those beyond the target's
/// limit. Used on the target's loop; allocates only when the queue grows beyond its earlier maximum.
/// </summary>
/// <param name="maxRequests">Maximum requests in flight at the target.</param>
internal sealed class NbdTargetQueue(IBlockTarget target, int maxRequests) : IClientCompletion
{
    private readonly SlotTable<Asked> _submitted = new(maxRequests, "requests of NBD clients");
    private readonly Queue<(BlockRequest Request, IBlockCompletion Completion)> _waiting = new();
    private bool _isSubmitting;

    /// <summary>Queued requests.</summary>
    public int WaitingCount => _waiting.Count;

    /// <summary>Submits a request to the target, now or as soon as it has a free slot.</summary>
    /// <param name="request">In range and aligned; its token is passed to the completion.</param>
    /// <param name="completion">Completion callback; may run before this returns.</param>
    public void Submit(in BlockRequest request, IBlockCompletion completion)
    {
        _waiting.Enqueue((request, completion));
        SubmitWaiting();
    }

    /// <inheritdoc cref="LimitedTarget.DropAbandoned"/>
    public void DropAbandoned()
    {
        _waiting.DropAbandoned();
        (target as LimitedTarget)?.DropAbandoned();
    }

    bool IClientCompletion.IsAbandoned(ulong token) => _submitted.TryFind(token, out int slot) &&
        _submitted[slot].Completion.HasAbandoned(_submitted[slot].Token);

    void IBlockCompletion.OnBlockCompleted(ulong token, BlockStatus status)
    {
        if (!_submitted.TryFind(token, out int slot))
        {
            throw new InvalidOperationException($"request {token:x} was completed twice");
        }

        Asked asked = _submitted[slot];
        _submitted.Return(slot);
        asked.Completion.OnBlockCompleted(asked.Token, status);
        SubmitWaiting();
    }

    // A target may complete inside Submit. The while loop then continues, which avoids recursion.
    private void SubmitWaiting()
    {
        if (_isSubmitting)
        {
            return;
        }

        _isSubmitting = true;
        while (_submitted.RentedCount < _submitted.Capacity && _waiting.TryDequeue(out var next))
        {
            if (next.Completion.HasAbandoned(next.Request.Token))
            {
                next.Completion.OnBlockCompleted(next.Request.Token, BlockStatus.Gone);
                continue;
            }

            ref Asked asked = ref _submitted.Rent(out int slot);
            asked.Completion = next.Completion;
            asked.Token = next.Request.Token;
            target.Submit(next.Request with { Token = _submitted.IdOf(slot) }, this);
        }

        _isSubmitting = false;
    }

    private struct Asked
    {
        public IBlockCompletion Completion;
        public ulong Token;
    }
}
