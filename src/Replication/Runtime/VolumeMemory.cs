using Ublk.Uring;

namespace Ublk.Replication.Runtime;

/// <summary>
/// The memory of a volume's payload on one loop. Several pools, because what replicas answer must never wait
/// for what the host holds: a host's read that waits for a peer would otherwise wait for memory that only its
/// own end sets free. Every block has holders (the host's request, the window, messages under way, replicas),
/// and is free when the last of them has returned it. What is owned here is there from its first use on, so
/// that a replica nobody writes to takes next to none; what answers need goes when there were none for a
/// while. Used on the loop's thread.
/// </summary>
internal sealed class VolumeMemory
{
    // As many regions as are copied at once, each in one piece, a few reads of the host, and the questions.
    private const long AnswerBytes = 12 * PayloadPool.MaxBlockBytes;

    // To make the arena takes some milliseconds.
    private const long KeepsAnswersNs = 10_000_000_000;

    /// <summary>
    /// Kept of the answers for short questions with payload, in bytes: 256 pages, where a writer has at most
    /// 8 regions under way to 7 replicas.
    /// </summary>
    private const long QuestionBytes = PayloadPool.MaxBlockBytes;

    private readonly PayloadPool _answers;
    private readonly PayloadPool? _incoming;
    private long _answeredAt;
    private bool _hasAnswered;

    private VolumeMemory(PayloadPool answers, PayloadPool? incoming) =>
        (_answers, _incoming) = (answers, incoming);

    /// <summary>
    /// Where the host's writes lie: shared with the frontend, and its owner's; null while the volume is not
    /// attached here.
    /// </summary>
    public PayloadPool? Host { get; set; }

    /// <summary>Where what other nodes write lies.</summary>
    public PayloadPool? Incoming => _incoming;

    /// <summary>Where answers lie.</summary>
    public PayloadPool Answers => _answers;

    /// <summary>Has nothing yet but room for it.</summary>
    /// <param name="loop">The loop.</param>
    /// <param name="incomingBytes">Bytes for what writers of other nodes send; 0 for no such writers.</param>
    public static VolumeMemory Of(Loop loop, long incomingBytes = 0) => new(
        new PayloadPool(AnswerBytes, loop.Buffers, isLazy: true),
        incomingBytes == 0 ? null : new PayloadPool(incomingBytes, loop.Buffers, isLazy: true));

    /// <summary>Takes a block for an answer that comes; false when there is none now.</summary>
    /// <param name="lengthBytes">1 to 1 MiB.</param>
    /// <param name="buffer">The block.</param>
    public bool TryRentAnswer(int lengthBytes, out IoBuffer buffer)
    {
        buffer = default;
        _hasAnswered = true;
        return _answers.FreeBytes >= lengthBytes + QuestionBytes && _answers.TryRent(lengthBytes, out buffer);
    }

    /// <summary>
    /// Takes a block for what a replica here reads for others; false when there is none now. It leaves room
    /// for others of this length: a session that has none for an answer brings nothing else either.
    /// </summary>
    /// <param name="lengthBytes">1 to 1 MiB.</param>
    /// <param name="buffer">The block.</param>
    public bool TryRentRead(int lengthBytes, out IoBuffer buffer)
    {
        const int Left = 2;
        buffer = default;
        return _answers.FreeBytes >= (1 + Left) * (long)lengthBytes + QuestionBytes &&
            TryRentAnswer(lengthBytes, out buffer);
    }

    /// <summary>Time passes.</summary>
    /// <param name="now">The clock.</param>
    public void OnTick(long now)
    {
        if (_hasAnswered || _answers.FreeBytes < _answers.CapacityBytes)
        {
            _hasAnswered = false;
            _answeredAt = now;
        }
        else if (now - _answeredAt > KeepsAnswersNs)
        {
            _answers.Trim();
        }
    }

    /// <summary>A block with a copy of short bytes.</summary>
    /// <param name="bytes">At most a page.</param>
    /// <exception cref="InvalidOperationException">More questions are under way than was agreed.</exception>
    public IoBuffer CopyOf(ReadOnlySpan<byte> bytes)
    {
        _hasAnswered = true;
        if (!_answers.TryRent(bytes.Length, out IoBuffer buffer))
        {
            throw new InvalidOperationException("there is no memory for the payload of another question");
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

    /// <summary>Nobody needs what is owned here for now: what is not in use is given back.</summary>
    public void Trim()
    {
        _answers.Trim();
        _incoming?.Trim();
    }

    /// <summary>Frees what is owned here; nobody holds anything of it.</summary>
    public void Free()
    {
        _answers.Dispose();
        _incoming?.Dispose();
    }

    /// <summary>The pool that a block is of.</summary>
    /// <param name="buffer">The block.</param>
    public PayloadPool PoolOf(in IoBuffer buffer) => _answers.Owns(buffer) ? _answers
        : _incoming is not null && _incoming.Owns(buffer) ? _incoming : Host!;
}

/// <summary>
/// What one party (the writer, or a replica) holds of a volume's memory: its machine returns block by block,
/// and when the machine is given up the rest goes back at once.
/// </summary>
/// <param name="memory">The memory.</param>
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

    /// <summary>A share of a block is this party's from now on.</summary>
    /// <param name="buffer">The block; an empty one is none.</param>
    public void Hold(in IoBuffer buffer)
    {
        if (buffer.LengthBytes > 0)
        {
            AccountOf(buffer).Add(buffer);
        }
    }

    /// <summary>A share of a block is somebody else's from now on.</summary>
    /// <param name="buffer">The block.</param>
    public void Pass(in IoBuffer buffer) => AccountOf(buffer).Remove(buffer);

    /// <summary>A share of a block is no longer needed.</summary>
    /// <param name="buffer">The block.</param>
    public void Return(in IoBuffer buffer)
    {
        Pass(buffer);
        memory.Return(buffer);
    }

    /// <summary>The party is given up.</summary>
    public void ReturnAll()
    {
        foreach ((_, PayloadAccount account) in _accounts)
        {
            account.ReturnAll();
        }
    }

    /// <summary>Whether something of a pool is held.</summary>
    /// <param name="pool">The pool.</param>
    public bool Holds(PayloadPool pool) =>
        _accounts.Exists(known => known.Pool == pool && known.Account.Count > 0);

    /// <summary>Forgets a pool of which nothing is held.</summary>
    /// <param name="pool">The pool.</param>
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
