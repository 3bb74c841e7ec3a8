namespace Ublk.Replication.Store;

/// <summary>
/// The epochs that a replica went through, each with its first sequence, in ascending order; the newest
/// <see cref="StoreFormat.MaxHistory"/> of them.
/// </summary>
public sealed class EpochHistory
{
    /// <summary>Epochs that the cluster skips when an operator accepts a loss of data.</summary>
    public const ulong SkippedAtLoss = 1000;

    private HistoryPoint[] _points = new HistoryPoint[8];
    private EpochTag[] _tags = new EpochTag[8];
    private int _count;

    /// <summary>
    /// Numbers left out between the highest that was ever seen and the first of a new epoch: more than a
    /// writer may have outstanding, so that nothing of the old epoch reaches into the new one.
    /// </summary>
    internal static ulong Gap => 1u << 20;

    /// <summary>The epochs, ascending; the sequence of each is its first one.</summary>
    public ReadOnlySpan<HistoryPoint> Points => _points.AsSpan(0, _count);

    /// <summary>The tag of each of them.</summary>
    internal ReadOnlySpan<EpochTag> Tags => _tags.AsSpan(0, _count);

    /// <summary>The newest; all zero when there is none.</summary>
    public HistoryPoint Last => _count > 0 ? _points[_count - 1] : default;

    /// <summary>No operation that an epoch took over from earlier ones is above this.</summary>
    /// <param name="next">The epoch, with its first sequence.</param>
    internal static ulong EndBefore(HistoryPoint next) => next.Sequence > Gap ? next.Sequence - 1 - Gap : 0;

    /// <summary>Adds an epoch, or sets the first sequence and the tag of one that is known.</summary>
    internal void Set(ulong epoch, ulong firstSequence, EpochTag tag = default)
    {
        int at = IndexFrom(epoch);
        if (at < _count && _points[at].Epoch == epoch)
        {
            _points[at] = new HistoryPoint(epoch, firstSequence);
            _tags[at] = tag;
            return;
        }

        if (_count == StoreFormat.MaxHistory)
        {
            if (at == 0)
            {
                return; // Older than all that is kept.
            }

            _points.AsSpan(1, _count - 1).CopyTo(_points);
            _tags.AsSpan(1, _count - 1).CopyTo(_tags);
            _count--;
            at--;
        }

        if (_count == _points.Length)
        {
            Array.Resize(ref _points, 2 * _count);
            Array.Resize(ref _tags, 2 * _count);
        }

        _points.AsSpan(at, _count - at).CopyTo(_points.AsSpan(at + 1));
        _tags.AsSpan(at, _count - at).CopyTo(_tags.AsSpan(at + 1));
        _points[at] = new HistoryPoint(epoch, firstSequence);
        _tags[at] = tag;
        _count++;
    }

    /// <summary>
    /// Index of the first epoch that is not below a given one; the count when there is none.
    /// </summary>
    public int IndexFrom(ulong epoch)
    {
        int at = _count;
        while (at > 0 && _points[at - 1].Epoch >= epoch)
        {
            at--;
        }

        return at;
    }
}
