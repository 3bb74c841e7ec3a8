using Ublk.Uring;

namespace Ublk.Replication.Runtime;

/// <summary>
/// A volume's payload memory on one loop. Replies have their own pool and never wait for memory that the host
/// holds; otherwise a host read from a peer could wait for memory that only its own completion frees. A block
/// is free when its last holder (host request, window, message in flight, replica) returns it. The pools
/// owned here borrow their memory while they need it, so an idle replica has almost none. Used on the loop's
/// thread.
/// </summary>
internal sealed class VolumeMemory
{
    // Enough for all regions copied at once, each contiguous, a few host reads, and request payloads.
    private const long AnswerBytes = 12 * PayloadPool.MaxBlockBytes;

    /// <summary>
    /// Bytes of the reply pool reserved for short request payloads: 256 pages, since a writer has at most 8
    /// regions in flight to 7 replicas.
    /// </summary>
    private const long QuestionBytes = PayloadPool.MaxBlockBytes;

    private readonly PayloadPool _answers;
    private readonly PayloadPool? _incoming;

    private VolumeMemory(EventDispatcher turn, PayloadPool answers, PayloadPool? incoming)
    {
        (_answers, _incoming) = (answers, incoming);
        answers.Postpones = turn.Postpones;
        incoming?.Postpones = turn.Postpones;
    }

    /// <summary>
    /// The pool for host writes, shared with the frontend and not owned here; null while the volume is not
    /// attached to this node.
    /// </summary>
    public PayloadPool? Host { get; set; }

    /// <summary>The pool for writes from other nodes.</summary>
    public PayloadPool? Incoming => _incoming;

    /// <summary>The pool for replies.</summary>
    public PayloadPool Answers => _answers;

    /// <summary>Creates the pools without allocating their memory yet.</summary>
    /// <param name="incomingBytes">Bytes for what writers of other nodes send; 0 for no such writers.</param>
    public static VolumeMemory Of(Loop loop, EventDispatcher turn, long incomingBytes = 0) => new(
        turn, PayloadPool.ForReplies(AnswerBytes, loop),
        incomingBytes == 0 ? null : PayloadPool.ForWrites(incomingBytes, loop, isLazy: true));

    /// <summary>Rents a block for an incoming reply; false if none is free.</summary>
    /// <param name="lengthBytes">1 to 1 MiB.</param>
    public bool TryRentAnswer(int lengthBytes, out IoBuffer buffer)
    {
        buffer = default;
        return _answers.FreeBytes >= lengthBytes + QuestionBytes && _answers.TryRent(lengthBytes, out buffer);
    }

    /// <summary>
    /// Rents a block for a read that a local replica serves; false if none is free. Leaves space for more
    /// blocks of this length, because a session without memory for a reply delivers nothing else either.
    /// </summary>
    /// <param name="lengthBytes">1 to 1 MiB.</param>
    public bool TryRentRead(int lengthBytes, out IoBuffer buffer)
    {
        const int Left = 2;
        buffer = default;
        return _answers.FreeBytes >= (1 + Left) * (long)lengthBytes + QuestionBytes &&
            TryRentAnswer(lengthBytes, out buffer);
    }

    /// <summary>Copies a short payload into a block.</summary>
    /// <param name="bytes">At most a page.</param>
    /// <exception cref="InvalidOperationException">Too many requests are in flight.</exception>
    public IoBuffer CopyOf(ReadOnlySpan<byte> bytes)
    {
        if (!_answers.TryRent(bytes.Length, out IoBuffer buffer))
        {
            throw new InvalidOperationException("there is no memory for the payload of another request");
        }

        bytes.CopyTo(buffer.Span);
        return buffer;
    }

    /// <summary>One more holder of a block.</summary>
    /// <param name="buffer">A block of one of the pools.</param>
    public void Share(in IoBuffer buffer) => PoolOf(buffer).Share(buffer);

    /// <summary>A holder gives a block back.</summary>
    /// <param name="buffer">A block of one of the pools.</param>
    public void Return(in IoBuffer buffer) => PoolOf(buffer).Return(buffer);

    /// <summary>Frees the pools owned here; no block may still be held.</summary>
    public void Free()
    {
        _answers.Dispose();
        _incoming?.Dispose();
    }

    /// <summary>The pool that owns a block.</summary>
    public PayloadPool PoolOf(in IoBuffer buffer)
    {
        if (_answers.Owns(buffer))
        {
            return _answers;
        }

        return _incoming is not null && _incoming.Owns(buffer) ? _incoming : Host!;
    }
}

/// <summary>
/// Tracks the blocks that one party (the writer or a replica) holds. Its machine returns them one by one;
/// when the machine is discarded, the rest are returned together.
/// </summary>
internal sealed class PayloadHolder(VolumeMemory memory)
{
    private readonly List<(PayloadPool Pool, PayloadAccount Account)> _accounts = [];

    /// <summary>Blocks held.</summary>
    public int Count
    {
        get
        {
            int count = 0;
            foreach ((_, PayloadAccount account) in _accounts)
            {
                count += account.Count;
            }

            return count;
        }
    }

    /// <summary>Takes ownership of a share of a block.</summary>
    /// <param name="buffer">The block; an empty one is ignored.</param>
    public void Hold(in IoBuffer buffer)
    {
        if (buffer.LengthBytes > 0)
        {
            AccountOf(buffer).Add(buffer);
        }
    }

    /// <summary>Passes a share of a block to another owner.</summary>
    public void Pass(in IoBuffer buffer) => AccountOf(buffer).Remove(buffer);

    /// <summary>A share of a block is no longer needed.</summary>
    public void Return(in IoBuffer buffer)
    {
        Pass(buffer);
        memory.Return(buffer);
    }

    /// <summary>Returns all blocks when the party is discarded.</summary>
    public void ReturnAll()
    {
        foreach ((_, PayloadAccount account) in _accounts)
        {
            account.ReturnAll();
        }
    }

    /// <summary>Whether something of a pool is held.</summary>
    public bool Holds(PayloadPool pool) =>
        _accounts.Exists(known => known.Pool == pool && known.Account.Count > 0);

    /// <summary>Forgets a pool of which nothing is held.</summary>
    public void Forget(PayloadPool pool) => _accounts.RemoveAll(known => known.Pool == pool);

    private PayloadAccount AccountOf(in IoBuffer buffer)
    {
        PayloadPool pool = memory.PoolOf(buffer);
        foreach ((PayloadPool known, PayloadAccount account) in _accounts)
        {
            if (known == pool)
            {
                return account;
            }
        }

        var created = new PayloadAccount(pool);
        _accounts.Add((pool, created));
        return created;
    }
}
