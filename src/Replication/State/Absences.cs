namespace Ublk.Replication.State;

/// <summary>
/// What replicas may lack that had everything and have left the stream: only there they differ from the
/// others, and only there they need to be compared when they are back. This is known to the writer that they
/// left, and to nobody else; where anything is not as it should be, all of what they miss is compared
/// (docs/REPLICATION.md, section 7).
/// </summary>
/// <param name="replicas">Who is where.</param>
/// <param name="window">What was written last.</param>
/// <param name="isUsed">
/// Whether to keep anything. Not for replicas with checksums: those of a process that has died are known
/// again only once all that was hot was read.
/// </param>
internal sealed class Absences(ReplicaTable replicas, WriteWindow window, bool isUsed)
{
    private readonly Absence?[] _absences = new Absence?[ReplicaMask.Places];
    private ReplicaMask _noted;

    /// <summary>
    /// A replica is about to leave the stream: whatever it has not answered it may lack, and also what is
    /// written from now on.
    /// </summary>
    /// <param name="place">Its place.</param>
    public void Begin(int place)
    {
        if (!isUsed || !replicas.InStream.Has(place))
        {
            return;
        }

        if (replicas.Counting.Has(place))
        {
            _absences[place] = new Absence();
            _noted = _noted.With(place);
        }

        if (_absences[place] is not { } absence)
        {
            return; // It lacked something already.
        }

        absence.IsKnown = false;
        absence.From = Math.Max(replicas[place].Applied, window.Base - 1);
        for (ulong sequence = absence.From + 1; sequence < window.Next; sequence++)
        {
            absence.Written.Add(window[sequence].OffsetBytes, window[sequence].LengthBytes);
        }
    }

    /// <summary>The host has written something.</summary>
    /// <param name="operation">The operation.</param>
    public void Add(in WindowOperation operation)
    {
        foreach (int place in _noted.Outside(replicas.InStream))
        {
            _absences[place]!.Written.Add(operation.OffsetBytes, operation.LengthBytes);
        }
    }

    /// <summary>A replica is back, and says where it stands: only then what is noted here holds.</summary>
    /// <param name="place">Its place.</param>
    /// <param name="isAsItWas">
    /// Whether it is in this epoch, and has lost nothing and failed in nothing.
    /// </param>
    /// <param name="applied">Its A.</param>
    public void Return(int place, bool isAsItWas, ulong applied)
    {
        if (_absences[place] is not { } absence)
        {
            return;
        }

        absence.IsKnown = isAsItWas && applied >= absence.From;
        if (!absence.IsKnown)
        {
            End(place);
        }
    }

    /// <summary>A replica has everything, or nothing is known of it.</summary>
    /// <param name="place">Its place.</param>
    public void End(int place)
    {
        _absences[place] = null;
        _noted = _noted.Without(place);
    }

    /// <summary>Others decide, or the volume has grown: nothing is known of anybody.</summary>
    public void EndAll()
    {
        Array.Clear(_absences);
        _noted = default;
    }

    /// <summary>The part of a region that a replica may lack.</summary>
    /// <param name="place">Its place.</param>
    /// <param name="region">The region.</param>
    /// <param name="range">All of it.</param>
    public (long OffsetBytes, int LengthBytes) Within(
        int place, int region, (long OffsetBytes, int LengthBytes) range) =>
        _absences[place] is { IsKnown: true } absence ? absence.Written.Within(region, range) : range;

    private sealed class Absence
    {
        public WrittenSince Written { get; } = new();

        /// <summary>It had everything up to this, and has to have it still.</summary>
        public ulong From { get; set; }

        /// <summary>Whether it is back, and has.</summary>
        public bool IsKnown { get; set; }
    }
}
