namespace Ublk.Uring;

/// <summary>
/// Tracks the pool blocks of one holder, so that all can be returned if the holder is abandoned in the middle
/// of its work. Owned by the loop's thread; no allocation per block.
/// </summary>
/// <param name="pool">The pool; lives longer than the account.</param>
public sealed class PayloadAccount(PayloadPool pool)
{
    private ushort[] _counts = new ushort[pool.PageCount];

    /// <summary>Blocks held; one that is held twice counts twice.</summary>
    public int Count { get; private set; }

    /// <summary>Records that the holder has taken over a share of a block.</summary>
    /// <param name="buffer">The block, from its beginning.</param>
    public void Add(in IoBuffer buffer)
    {
        int page = pool.RentedPageOf(buffer);
        if (page >= _counts.Length)
        {
            Array.Resize(ref _counts, pool.PageCount); // The pool was extended.
        }

        _counts[page]++;
        Count++;
    }

    /// <summary>The holder passes a share of a block on.</summary>
    /// <param name="buffer">The block, from its beginning.</param>
    /// <exception cref="InvalidOperationException">It is not held.</exception>
    public void Remove(in IoBuffer buffer)
    {
        int page = pool.RentedPageOf(buffer);
        if (page >= _counts.Length || _counts[page] == 0)
        {
            throw new InvalidOperationException("this account does not hold the payload block");
        }

        _counts[page]--;
        Count--;
    }

    /// <summary>Returns all held blocks to the pool.</summary>
    public void ReturnAll()
    {
        for (int page = 0; page < _counts.Length && Count > 0; page++)
        {
            for (; _counts[page] > 0; _counts[page]--)
            {
                Count--;
                pool.ReturnPage(page);
            }
        }
    }
}
