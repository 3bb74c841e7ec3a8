namespace Ublk.Node.Raft;

/// <summary>
/// One command on its way through the log, for who waits for its answer. The library finds it again by its
/// index alone, also when another leader's entry has taken that place, so the term is compared.
/// </summary>
/// <param name="term">The term in which it is proposed.</param>
/// <param name="leadership">Ends with the leadership in which it is proposed.</param>
internal sealed class Proposal(long term, CancellationToken leadership)
{
    private volatile byte[]? _answer;

    /// <summary>The leadership.</summary>
    public CancellationToken Leadership => leadership;

    /// <summary>The term.</summary>
    public long Term => term;

    /// <summary>Whether it may be in the log, or have been; never taken back.</summary>
    public bool MayBeInLog { get; set; }

    /// <summary>What the machine answered; null while it was not applied here.</summary>
    public byte[]? Answer => _answer;

    /// <summary>Whether another entry was applied in its place: it will never be.</summary>
    public bool IsDisplaced { get; private set; }

    /// <summary>An entry was applied at its index.</summary>
    /// <param name="appliedTerm">That entry's term.</param>
    /// <param name="answer">The machine's answer to it.</param>
    public void OnApplied(long appliedTerm, byte[] answer)
    {
        if (appliedTerm == term)
        {
            _answer = answer;
        }
        else
        {
            IsDisplaced = true;
        }
    }
}
