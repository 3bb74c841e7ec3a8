using Ublk.Replication.State;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Tracks the voting replicas, their places and the volume's size, and moves from one configuration to the
/// next (docs/internals/replication.md, rule 18). The next one is in force once it is durable on W of the old
/// voters, on W of the new voters, and on all replicas in the stream.
/// </summary>
internal sealed class Membership
{
    private readonly PrimaryOptions _options;
    private readonly IPrimaryEffects _effects;
    private readonly ReplicaMember?[] _members = new ReplicaMember?[ReplicaMask.Places];
    private ReplicaMask _confirmed;
    private VolumeConfiguration? _next;
    private long _nextSizeBytes;

    /// <summary>Begins with the attachment's configuration.</summary>
    public Membership(PrimaryOptions options, IPrimaryEffects effects)
    {
        _options = options;
        _effects = effects;
        Current = options.Configuration;
        SizeBytes = options.SizeBytes;
        Degrading = options.Degrading;
        for (int place = 0; place < options.Members.Count; place++)
        {
            _members[place] = options.Members[place];
        }
    }

    /// <summary>The configuration in force.</summary>
    public VolumeConfiguration Current { get; private set; }

    /// <summary>The size in force.</summary>
    public long SizeBytes { get; private set; }

    /// <summary>What the metadata allows.</summary>
    public Degrading Degrading { get; set; }

    /// <summary>The newest configuration, in force or not.</summary>
    public VolumeConfiguration Latest => _next ?? Current;

    /// <summary>Its number. Promises carry it.</summary>
    public ConfigurationNumber Newest => new(Latest.Number);

    /// <summary>Whether the newest one is not in force yet.</summary>
    public bool IsChanging => _next is not null;

    /// <summary>
    /// Everything up to this sequence must be durable on W of both sets before the old set can be dropped; 0
    /// for none.
    /// </summary>
    public ulong SettlesAt { get; set; }

    /// <summary>The replica in a place; null if the place is free.</summary>
    public ReplicaMember? this[int place] => _members[place];

    /// <summary>Whether a replica votes in the current or the next configuration.</summary>
    public bool Decides(int place) => Current.Members.Has(place) || (_next?.Members.Has(place) ?? false);

    /// <summary>
    /// Whether the identities of all voting replicas are known. If replicas are given only by their files,
    /// the identity of an absent one is unknown, and then no configuration is sent.
    /// </summary>
    public bool IsNamed
    {
        get
        {
            bool isNamed = true;
            foreach (int place in Latest.Members)
            {
                isNamed &= _members[place] is not null;
            }

            return isNamed;
        }
    }

    /// <summary>Whether no change is under way, and every replica votes and has an open session.</summary>
    public bool AllVoteAndAreOpen()
    {
        for (int place = 0; place < _members.Length; place++)
        {
            bool isAgainst = Current.Members.Has(place)
                ? !_effects.IsOpen(place) : _members[place] is not null;
            if (isAgainst)
            {
                return false;
            }
        }

        return !IsChanging && Current.Next is null;
    }

    /// <summary>Gives a replica a place as a learner: it receives data but does not vote yet.</summary>
    /// <param name="place">A free place, or that of one whose disk was lost.</param>
    public void Add(int place, ReplicaMember member)
    {
        _confirmed = _members[place] == member ? _confirmed : _confirmed.Without(place);
        _members[place] = member;
    }

    /// <summary>Frees the place of a learner that the cluster's metadata no longer lists.</summary>
    public void Remove(int place)
    {
        _confirmed = _confirmed.Without(place);
        _members[place] = null;
    }

    /// <summary>Whether a replica that has recorded a configuration has to be told the newest one.</summary>
    public bool IsOutdated(ulong number) => number < Newest.Value && IsNamed;

    /// <summary>Begins the change to the next configuration.</summary>
    /// <param name="next">Above the newest one; all of its members have places.</param>
    /// <param name="sizeBytes">Not smaller than before.</param>
    public void Begin(VolumeConfiguration next, long sizeBytes)
    {
        if (IsChanging || next.Number <= Current.Number || sizeBytes < SizeBytes)
        {
            throw new InvalidOperationException(
                $"configuration {next.Number} of {sizeBytes} bytes cannot follow {Newest} of {SizeBytes}");
        }

        _next = next;
        _nextSizeBytes = sizeBytes;
        _confirmed = default;
    }

    /// <summary>Tells a replica the newest configuration, unless it is known to have it.</summary>
    public void Tell(int place)
    {
        if (_confirmed.Has(place) || !IsNamed)
        {
            return;
        }

        VolumeConfiguration newest = Latest;
        bool isJoint = newest.Next is not null;
        ReplicaGroup last = newest.Next ?? newest.Group;
        _effects.Send(place, new Configure
        {
            Epoch = _options.Epoch,
            Number = Newest,
            Stage = isJoint ? ConfigurationKind.Joint : ConfigurationKind.New,
            SizeBytes = IsChanging ? _nextSizeBytes : SizeBytes,
            OldWriteQuorum = isJoint ? newest.Group.Rule.WriteQuorum : 0,
            OldReplicas = new MessageList<ReplicaMember>(isJoint ? MembersOf(newest.Group) : []),
            NewWriteQuorum = last.Rule.WriteQuorum,
            NewReplicas = new MessageList<ReplicaMember>(MembersOf(last)),
        });
    }

    /// <summary>A replica has the newest configuration durably.</summary>
    public void Confirm(int place) => _confirmed = _confirmed.With(place);

    /// <summary>Puts the next configuration into force, if enough have it.</summary>
    /// <returns>Whether it is in force now, and was not before.</returns>
    public bool TryFinish(VolumeMachine volume)
    {
        bool isLeaving = Current.Next is not null;
        if (_next is not { } next || isLeaving && !IsSettled(volume) ||
            !IsDurable(next, volume.Replicas.InStream))
        {
            return false;
        }

        // An excluded replica stays as a learner.
        ReplicaMask gone = Current.Members.Outside(next.Members | (Degrading.Wanted?.Members ?? default));
        Current = next;
        SizeBytes = _nextSizeBytes;
        _next = null;
        SettlesAt = next.Next is null ? 0 : volume.Acknowledged;
        foreach (int place in gone)
        {
            _members[place] = null;
            _effects.Close(place, CloseReason.WrongConfiguration, "the replica was removed from the volume");
        }

        return true;
    }

    /// <summary>Whether W of the new set hold all that the old set of a joint configuration does.</summary>
    public bool IsSettled(VolumeMachine volume) => volume.Replicas.HeldDurable >= (long)SettlesAt;

    private bool IsDurable(VolumeConfiguration next, ReplicaMask inStream) =>
        Current.HasWriteQuorum(_confirmed) && next.HasWriteQuorum(_confirmed) && _confirmed.HasAll(inStream);

    // Sorted by replica number, as in messages. That differs from place order if a place was reused.
    private ReplicaMember[] MembersOf(ReplicaGroup group)
    {
        var members = new List<ReplicaMember>();
        foreach (int place in group.Members)
        {
            members.Add(_members[place] ??
                throw new InvalidOperationException($"no replica is in place {place} of the configuration"));
        }

        members.Sort(static (one, other) => one.Replica.Value.CompareTo(other.Replica.Value));
        return [.. members];
    }
}
