namespace Ublk.Replication.State;

/// <summary>
/// Tracks the ranges that a fully synced replica may lack after it has left the stream. Only those can
/// differ, so only they are compared when it returns. Only the writer that it left knows them. In any
/// unexpected state, its missing regions are compared in full (docs/internals/replication.md, section 7).
/// </summary>
/// <param name="isUsed">
/// Whether to track anything. False for replicas with checksums: after a process dies, its checksums are
/// known again only once all hot regions have been read.
/// </param>
internal sealed class Absences(ReplicaTable replicas, WriteWindow window, bool isUsed)
{
    private readonly Absence?[] _absences = new Absence?[ReplicaMask.Places];
    private ReplicaMask _noted;

    /// <summary>
    /// Starts tracking a replica that is about to leave the stream. It may lack every operation that it has
    /// not answered, and all later ones.
    /// </summary>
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
    public void Add(in WindowOperation operation)
    {
        foreach (int place in _noted.Outside(replicas.InStream))
        {
            _absences[place]!.Written.Add(operation.OffsetBytes, operation.LengthBytes);
        }
    }

    /// <summary>Checks the state of a returning replica. Only then are the tracked ranges valid.</summary>
    /// <param name="isAsItWas">Whether it is in this epoch, has lost nothing and has not failed.</param>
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

    /// <summary>Stops tracking a replica: it is in sync, or its state is unknown.</summary>
    public void End(int place)
    {
        _absences[place] = null;
        _noted = _noted.Without(place);
    }

    /// <summary>Stops tracking all replicas: the voters have changed, or the volume has grown.</summary>
    public void EndAll()
    {
        Array.Clear(_absences);
        _noted = default;
    }

    /// <summary>The part of a region that a replica may lack.</summary>
    /// <param name="range">The region's full range.</param>
    public (long OffsetBytes, int LengthBytes) Within(
        int place, int region, (long OffsetBytes, int LengthBytes) range) =>
        _absences[place] is { IsKnown: true } absence ? absence.Written.Within(region, range) : range;

    private sealed class Absence
    {
        public WrittenSince Written { get; } = new();

        /// <summary>The replica had everything up to this sequence, and must still have it.</summary>
        public ulong From { get; set; }

        /// <summary>Whether it has returned with all of that.</summary>
        public bool IsKnown { get; set; }
    }
}
