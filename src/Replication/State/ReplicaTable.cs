using Ublk.Wire.Ids;

namespace Ublk.Replication.State;

/// <summary>A replica's stage, as seen by the primary.</summary>
public enum LinkStage : byte
{
    /// <summary>No session.</summary>
    Absent,
    /// <summary>A session, but it is not sent operations: too far behind, or a part of it failed.</summary>
    Behind,
    /// <summary>It is sent every operation.</summary>
    InStream,
}

/// <summary>
/// What the primary knows of the replicas of its volume. A replica's own report always replaces what was
/// remembered of it (docs/internals/replication.md, rule 20).
/// </summary>
public sealed partial class ReplicaTable
{
    private readonly ReplicaView[] _replicas = new ReplicaView[ReplicaMask.Places];
    private readonly long[] _durable = new long[ReplicaMask.Places];
    private readonly long[] _grantedUntil = new long[ReplicaMask.Places];

    /// <summary>Starts with all replicas absent.</summary>
    public ReplicaTable(VolumeConfiguration configuration, int local)
    {
        (Configuration, Local) = (configuration, local);
        Array.Fill(_grantedUntil, long.MinValue);
    }

    /// <summary>The current voting replicas.</summary>
    public VolumeConfiguration Configuration { get; private set; }

    /// <summary>The place of the local replica; −1 without one.</summary>
    public int Local { get; private set; }

    /// <summary>Replicas that are sent every operation.</summary>
    public ReplicaMask InStream { get; private set; }

    /// <summary>Replicas with a session.</summary>
    public ReplicaMask Connected { get; private set; }

    /// <summary>Replicas of the stream whose every byte is current: they count everywhere.</summary>
    public ReplicaMask Counting { get; private set; }

    /// <summary>
    /// Replicas in the stream that have durably recorded their stale regions, so all their other regions are
    /// known to be current.
    /// </summary>
    public ReplicaMask Knowing { get; private set; }

    /// <summary>
    /// Replicas of the stream whose answers do not count before they are whole: they have failed.
    /// </summary>
    public ReplicaMask Doubted { get; private set; }

    /// <summary>
    /// The view. It rises whenever a replica leaves the stream, even one that does not count yet: that one
    /// may already be whole, and then lose power. The others answer later operations only after they have
    /// recorded the new view.
    /// </summary>
    public View View { get; private set; } = new(1);

    /// <summary>Whether operations can be acknowledged now, in any region.</summary>
    public bool HasWriteQuorum => Configuration.HasWriteQuorum(Counting);

    /// <summary>Highest sequence known durable on a write quorum (C); 0 before any.</summary>
    public ulong Committed { get; private set; }

    /// <summary>
    /// Highest sequence durable on a write quorum of the replicas that count now. It can be lower than
    /// <see cref="Committed"/> after the voters change. Negative while they are not a quorum.
    /// </summary>
    public long HeldDurable => Configuration.HighestHeld(_durable, Counting);

    /// <summary>Until when reads may be served, in ticks of the primary's clock.</summary>
    public long LeaseUntil { get; private set; } = long.MinValue;

    /// <summary>One replica.</summary>
    public ref readonly ReplicaView this[int place] => ref _replicas[place];

    /// <summary>Whether a replica votes.</summary>
    /// <param name="place">Its place; −1 for none.</param>
    internal bool Votes(int place) => place >= 0 && Configuration.Members.Has(place);

    /// <summary>Some replicas without the local one.</summary>
    internal ReplicaMask Peers(ReplicaMask some) => Local < 0 ? some : some.Without(Local);

    /// <summary>A replica was removed. If it was the local one, a peer may get its place.</summary>
    public void Free(int place) => Local = place == Local ? -1 : Local;

    /// <summary>Changes a replica's stage.</summary>
    /// <param name="isCurrent">Whether all of it is current; only in the stream.</param>
    public void Move(int place, LinkStage stage, bool isCurrent)
    {
        bool counts = stage == LinkStage.InStream && isCurrent;
        View = InStream.Has(place) && !counts ? new View(View.Value + 1) : View;
        _replicas[place].Stage = stage;
        _replicas[place].Synced = 0;
        Connected = Connected.Set(place, stage != LinkStage.Absent);
        InStream = InStream.Set(place, stage == LinkStage.InStream);
        Counting = Counting.Set(place, counts);
        Knowing = Knowing.Set(place, counts);
        Doubted = Doubted.Set(place, false);
        Lagging = Lagging.Without(place);
        _unsettled = HasWriteQuorum ? null : _unsettled;
        if (stage == LinkStage.Absent)
        {
            _replicas[place].FlushSent = 0;
        }
    }

    /// <summary>A replica of the stream has recorded what is stale there.</summary>
    public void Know(int place) => Knowing = Knowing.Set(place, InStream.Has(place));

    /// <summary>Sets whether the answers of a replica in the stream do not count yet.</summary>
    /// <param name="isDoubted">True if they do not count.</param>
    public void Doubt(int place, bool isDoubted) => Doubted = Doubted.Set(place, isDoubted);

    /// <summary>A replica is sent operations again: it may have lost what it had reported of them.</summary>
    /// <param name="position">The last one that it is not sent.</param>
    internal void Rewind(int place, ulong position)
    {
        if (_replicas[place].Applied > position)
        {
            _replicas[place].Applied = position;
        }
    }

    /// <summary>Records a replica's report.</summary>
    /// <param name="durable">Its D.</param>
    /// <returns>Whether <see cref="Committed"/> rose.</returns>
    public bool Report(int place, ulong applied, ulong durable)
    {
        _replicas[place].Applied = applied;
        _replicas[place].Durable = durable;
        _durable[place] = (long)durable;
        return durable > Committed && Useful.Has(place) && Commit();
    }

    /// <summary>Records that a replica has synced; ignored unless it counts.</summary>
    /// <param name="through">The sequence.</param>
    internal void ReportSynced(int place, ulong through) =>
        _replicas[place].Synced = Counting.Has(place) ? through : 0;

    /// <summary>Changes the voting replicas, also for operations in flight.</summary>
    public void Reconfigure(VolumeConfiguration configuration)
    {
        Configuration = configuration;
        LeaseUntil = configuration.HighestHeld(_grantedUntil, configuration.Members);
    }

    /// <summary>Notes that a flush through a sequence is in flight to a replica.</summary>
    /// <returns>Whether it has to be sent: false if an earlier flush covers the sequence.</returns>
    public bool MarkFlush(int place, ulong through)
    {
        bool isNew = through > _replicas[place].FlushSent;
        _replicas[place].FlushSent = isNew ? through : _replicas[place].FlushSent;
        return isNew;
    }

    /// <summary>The end of a replica's last grant, in ticks of the primary's clock.</summary>
    public long GrantedUntil(int place) => _grantedUntil[place];

    /// <summary>Records a grant.</summary>
    /// <param name="place">The granting replica.</param>
    /// <param name="until">Until when, in ticks of the primary's clock.</param>
    public void Grant(int place, long until)
    {
        if (until > _grantedUntil[place])
        {
            _grantedUntil[place] = until;
            LeaseUntil = Configuration.HighestHeld(_grantedUntil, Configuration.Members);
        }
    }

    /// <summary>Gives up all grants at once: nothing may be read any more.</summary>
    public void EndLease()
    {
        Array.Fill(_grantedUntil, long.MinValue);
        LeaseUntil = long.MinValue;
    }
}

/// <summary>One replica, seen from the primary.</summary>
public struct ReplicaView
{
    /// <summary>Its stage.</summary>
    public LinkStage Stage;

    /// <summary>A: it has applied every operation up to this.</summary>
    public ulong Applied;

    /// <summary>D: every operation up to this is on its stable media.</summary>
    public ulong Durable;

    /// <summary>It has synced every operation up to this since it last began to count.</summary>
    public ulong Synced;

    /// <summary>It was asked to flush through this.</summary>
    public ulong FlushSent;
}
