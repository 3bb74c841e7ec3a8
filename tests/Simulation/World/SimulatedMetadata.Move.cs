using Ublk.Replication.Store;
using Ublk.Uring;

namespace Ublk.Tests.Simulation.World;

/// <content>The move to a longer ring: a new file is written, renamed, and its directory synced.</content>
internal sealed partial class SimulatedMetadata
{
    private const int AddedRecords = 8;

    private (ImagePages Pages, Known?[] Known, RingLayout Layout)? _former;
    private bool _isMoving;

    /// <summary>How often a kill or a power cut came during a move.</summary>
    public int MovesCutOff { get; private set; }

    /// <summary>
    /// Begins a move. Each of its steps takes up to <paramref name="stepNs"/>, and may fail.
    /// </summary>
    /// <param name="record">4096 bytes to work in.</param>
    /// <param name="ended">Gets the end of the new log, or null after a failure.</param>
    public void Move(MetadataState state, IoBuffer record, long stepNs, Action<LogPosition?> ended)
    {
        _isMoving = true;
        List<(long At, byte[] Bytes)> records = [];
        RingLayout longer = Layout with { Records = Layout.Records + AddedRecords };
        LogPosition end = MetadataLog.WriteCheckpoint(
            state, longer, record, (at, bytes) => records.Add((at, bytes.Span.ToArray())));
        Step(() =>
        {
            _former = (_pages, _known, Layout);
            Begin(longer);
            records.ForEach(one => Put(one.At, one.Bytes));
            Step(() =>
            {
                SyncName();
                Step(() => End(end));
            });
        });

        void Step(Action next) => _node.After(
            _random.Below(stepNs), _random.Chance(10 * WriteErrorPermille) ? () => End(null) : next);

        void End(LogPosition? position)
        {
            _isMoving = false;
            ended(position);
        }
    }

    /// <summary>Makes a rename durable, as each opening does.</summary>
    public void SyncName() => _former = null;

    private void CutMoveOff()
    {
        MovesCutOff += _isMoving ? 1 : 0;
        _isMoving = false;
    }

    private void ForgetRename()
    {
        if (_former is { } former && _random.Chance(500))
        {
            (_pages, _known, Layout) = former;
        }

        _former = null;
    }
}
