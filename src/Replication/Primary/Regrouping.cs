using Ublk.Replication.State;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Decides how the group of a served volume follows its replicas: when the epoch ends for an exclusion, and
/// who leaves or returns by a joint step (docs/internals/replication.md, section 12).
/// </summary>
/// <param name="membership">The voting replicas, and what the metadata allows.</param>
internal sealed class Regrouping(PrimaryOptions options, IPrimaryEffects effects, Membership membership)
{
    private readonly Attendance _attendance = new(options);
    private long _couldServeAt = long.MaxValue;

    /// <summary>The replicas for whose absence the epoch has ended.</summary>
    public Suspects Suspects { get; private set; }

    /// <summary>Whether the group and all excluded replicas are in sync.</summary>
    public bool AreAllInSync => !membership.IsChanging &&
        _attendance.InSync.HasAll(membership.Current.Members | Whole.Members);

    private ReplicaGroup Whole => membership.Degrading.Wanted ?? membership.Current.Group;

    /// <inheritdoc cref="Attendance.Hear"/>
    public void Hear(int place, long now) => _attendance.Hear(place, now);

    /// <summary>A replica is about to leave. The last tick of an idle volume may be long ago.</summary>
    public void OnLeaving(VolumeMachine volume, int place, long now) =>
        _attendance.Credit(volume, place, now);

    /// <summary>Ends the epoch if only an exclusion lets the volume go on.</summary>
    public void OnTick(VolumeMachine volume, long now)
    {
        Degrading degrading = membership.Degrading;
        _couldServeAt = volume.Replicas.CanServe ? now : Math.Min(_couldServeAt, now);
        volume.ExpectsExclusion =
            degrading.MayExclude && now - _couldServeAt < options.DegradeTimes.PatienceNs;
        if (degrading is { MayExclude: false, MayShrink: false, Wanted: null } ||
            volume.Stage != VolumeStage.Serving)
        {
            return;
        }

        _attendance.OnTick(volume, now);
        VolumeConfiguration newest = membership.Latest;
        ReplicaMask present = _attendance.Present;
        bool hasQuorum = membership.Current.HasWriteQuorum(present) && newest.HasWriteQuorum(present);
        if (!hasQuorum && degrading.MayExclude && ExclusionRules.AreEnough(newest, _attendance.InSync))
        {
            ReplicaMask absent = (membership.Current.Members | newest.Members).Outside(present);
            Suspects = new Suspects(absent, absent & _attendance.Failing);
            volume.GiveUp(now);
            Close(absent & volume.Replicas.Connected); // A read may wait for one of them.
        }
        else if (membership.IsChanging)
        {
            // A change waits for all replicas of the stream, and an idle volume drops none from it.
            Close(_attendance.Gone & volume.Replicas.Useful);
        }
    }

    /// <summary>The configuration that the metadata should record next; null for none.</summary>
    public VolumeConfiguration? Next(VolumeMachine volume)
    {
        (Degrading degrading, VolumeConfiguration current) = (membership.Degrading, membership.Current);
        if (volume.Stage != VolumeStage.Serving || membership.IsChanging)
        {
            return null;
        }

        if (current.Next is { } begun)
        {
            return degrading.Wanted is not null && membership.IsSettled(volume)
                ? new VolumeConfiguration(current.Number + 1, begun) : null;
        }

        ReplicaMask leaving = degrading.MayShrink ? _attendance.Gone | degrading.Leaving : default;
        ReplicaMask members = Whole.Members & (current.Members | _attendance.Steady).Outside(leaving);
        bool canAgree = !members.IsEmpty && _attendance.InSync.HasAll(members) &&
            current.HasWriteQuorum(_attendance.InSync);
        return canAgree && ExclusionRules.PartOf(Whole, members) is var next && next != current.Group
            ? new VolumeConfiguration(current.Number + 1, current.Group, next) : null;
    }

    private void Close(ReplicaMask places)
    {
        foreach (int place in places)
        {
            effects.Close(place, CloseReason.TimedOut, "the replica does not answer, or its disk does not");
        }
    }
}
