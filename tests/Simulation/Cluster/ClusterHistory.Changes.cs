using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Tests.Simulation.Judge;
using Ublk.Tests.Simulation.World;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>
/// Changes of the volume's members and size. An operator starts them, and the cluster's controller finishes
/// them through the metadata and the current writer.
/// </content>
internal sealed partial class ClusterHistory
{
    private const int NoPlace = -1;

    private readonly List<VolumeRecord> _records = [];
    private int _added = NoPlace;
    private int _hostsMade;
    private ReplicaGroup? _wantedGroup;
    private ReplicaMask _destroyed;
    private ReplicaHost? _lostImage;
    private Guid? _sampledIn;

    /// <summary>How many images were lost and then refused.</summary>
    public int ImagesRefused { get; private set; }

    private VolumeRecord Newest => _records[^1];

    private bool IsChanging => _wantedGroup is not null || _lostImage is not null ||
        _writer?.Machine is { IsReconfiguring: true } ||
        _writer is { } writer && writer.Machine.Configuration.Number != Newest.Configuration.Number;

    private bool MayChange => !_isCalm && !IsChanging && _hosts.Count < ReplicaMask.Places &&
        _writer?.Machine.Volume is { Stage: VolumeStage.Serving };

    private void Record(VolumeConfiguration configuration, long sizeBytes)
    {
        var members = new ReplicaMember?[_hosts.Count];
        foreach (int place in configuration.Members)
        {
            members[place] = _hosts[place].Member;
        }

        _records.Add(new VolumeRecord(configuration, sizeBytes, members, _destroyed));
        _world.Note($"metadata: configuration {configuration.Number}, {configuration.Group.Members} W " +
            $"{configuration.Group.Rule.WriteQuorum}, next {configuration.Next?.Members}, {sizeBytes} bytes");
    }

    // Usually the newest record. A node that reads stale metadata must do no harm.
    private VolumeRecord RecordForAttachment()
    {
        bool mayBeStale = _records.Count > 1 && !_isCalm && !_world.IsScripted;
        VolumeRecord record = _random.Chance(100) && mayBeStale
            ? _records[_random.Below(_records.Count)] : Newest;
        if (_added == NoPlace || record != Newest)
        {
            return record;
        }

        var members = new ReplicaMember?[_hosts.Count];
        for (int place = 0; place < record.Members.Count; place++)
        {
            members[place] = record.Members[place];
        }

        members[_added] = _hosts[_added].Member;
        return record with { Members = members };
    }

    private void Grow()
    {
        const int LargestRegions = 24;
        long size = Newest.SizeBytes + ((long)_random.Between(1, 4) << 20);
        if (MayChange && size <= (long)LargestRegions << 20)
        {
            VolumeConfiguration current = Newest.Configuration;
            Record(new VolumeConfiguration(current.Number + 1, current.Group), size);
        }
    }

    private void ChangeMembers()
    {
        ReplicaGroup group = Newest.Configuration.Group;
        int spare = Array.FindIndex(_nodes, node => node.IsRunning && !IsMember(node.Index));
        bool isAdded = spare >= 0 && _random.Chance(700);
        bool isRemoved = group.Members.Count > 1 && (!isAdded || _random.Chance(600));
        if (!MayChange || !isAdded && !isRemoved || isAdded && !isRemoved &&
            group.Members.Count == QuorumRule.MaxReplicas)
        {
            return;
        }

        int removed = isRemoved ? _random.Below(group.Members.Count) : NoPlace;
        ReplicaMask members = group.Members;
        foreach (int place in group.Members)
        {
            members = removed-- == 0 ? members.Without(place) : members;
        }

        BeginChange(members, isAdded ? spare : NoPlace);
    }

    // Replaces a member's disk with an empty one, or only its image, which the replica has to notice.
    private void ReplaceDisk(int node)
    {
        ReplicaGroup group = Newest.Configuration.Group;
        bool mayBeLost = group.Rule.WriteQuorum > 1 && group.Members.Count - 1 >= group.Rule.PromiseQuorum;
        mayBeLost &= _isSettled; // Until W have everything again, one may be the only one that has.
        if (!MayChange || !mayBeLost || !IsMember(node))
        {
            return;
        }

        ReplicaHost host = _hostOn[node]!;
        _sampledIn = host.NoticesEmptying ? host.Node.BootId : null;
        Stop(node, losesPower: false);
        _world.Lost(host.Place);
        _isSettled = false;
        if (_options.LosesImages)
        {
            _lostImage = host;
        }
        else
        {
            GiveUp(host);
        }
    }

    // A lost image that is not refused goes on to serve, and the judge sees what follows.
    private void Open(ReplicaHost host)
    {
        bool isLost = host == _lostImage;
        if (isLost)
        {
            // After a power cut, a hole may be a discard that the metadata has forgotten.
            var how = (ImageLoss)_random.Below(_sampledIn == host.Node.BootId ? 3 : 2);
            _world.Note($"the image of replica {host.Place} is {how}");
            host.LoseImage(how);
            _lostImage = null;
        }
        else if (_options.HasRemounts && !_isCalm && _random.Chance(100))
        {
            CopyFiles(host.Place);
        }

        host.Open();
        if (host.Damage is { } damage)
        {
            ImagesRefused += isLost ? 1
                : throw new HistoryException($"replica {host.Place} is damaged: {damage}");
            GiveUp(host);
        }
    }

    private void GiveUp(ReplicaHost host)
    {
        _destroyed = _destroyed.With(host.Place);
        _records[^1] = Newest with { GivenUp = _destroyed };
        _isSettled = false;
        BeginChange(Newest.Configuration.Group.Members.Without(host.Place), host.Node.Index);
    }

    private void BeginChange(ReplicaMask members, int node, int? place = null)
    {
        _added = NoPlace;
        if (node >= 0)
        {
            _added = place ?? _hosts.Count;
            AddHost(node, _added);
            members = members.With(_added);
            if (_nodes[node].IsRunning)
            {
                _hostOn[node]!.Open();
            }
        }

        int count = members.Count;
        int quorum = _world.IsScripted || _random.Chance(600) ? count / 2 + 1 : _random.Between(1, count);
        _wantedGroup = new ReplicaGroup(members, new QuorumRule(count, quorum));
        _world.Note($"change: to {members} W {quorum}, {_added} is new");
    }

    private bool IsMember(int node) =>
        _hostOn[node] is { } host && Newest.Configuration.Members.Has(host.Place);

    // What the controller of a cluster does from time to time.
    private void Control() => _world.Clock.After(20 * LatencyModel.Millisecond, () =>
    {
        if (_writer is { Node: { IsRunning: true, IsFrozen: false } } writer &&
            writer.Machine.Volume is { Stage: VolumeStage.Serving } volume)
        {
            Control(writer, volume);
        }

        Control();
    });

    private void Control(PrimaryHost writer, VolumeMachine volume)
    {
        VolumePrimary machine = writer.Machine;
        if (_added != NoPlace)
        {
            writer.Add(_added, _hosts[_added]);
        }

        if (machine.IsReconfiguring)
        {
            return;
        }

        if (machine.Configuration.Number < Newest.Configuration.Number)
        {
            writer.Reconfigure(Newest.Configuration, Newest.SizeBytes);
        }
        else if (machine.Configuration.Next is { } next && machine.IsSettled)
        {
            // The old group stays if it is whole, and the new replica has gone since it got its vote.
            ReplicaGroup old = machine.Configuration.Group;
            if (!_world.IsScripted && volume.Replicas.Counting.HasAll(old.Members) &&
                IsGone(next.Members.Outside(old.Members), volume))
            {
                (next, _wantedGroup, _added) = (old, old, NoPlace);
                _world.Note("change: back to the old group");
            }

            Record(new VolumeConfiguration(machine.Configuration.Number + 1, next), Newest.SizeBytes);
        }
        else if (_wantedGroup is { } wanted && machine.Configuration.Next is null)
        {
            VolumeConfiguration current = machine.Configuration;
            if (current.Group == wanted)
            {
                _wantedGroup = null;
                _added = NoPlace;
            }
            else if (_added == NoPlace || volume.Replicas.Counting.Has(_added) ||
                IsGone(current.Group.Members.Outside(wanted.Members), volume))
            {
                Record(new VolumeConfiguration(current.Number + 1, current.Group, wanted), Newest.SizeBytes);
            }
        }
    }

    // The replacement of a dead replica counts from the start; that of a live one, once it is in sync.
    private static bool IsGone(ReplicaMask leaving, VolumeMachine volume) =>
        !leaving.IsEmpty && (leaving & volume.Replicas.InStream).IsEmpty;

    private void AddHost(int node, int place)
    {
        int number = _hostsMade++;
        var member = new ReplicaMember(new ReplicaId((uint)number + 1), new((UInt128)(100 + number)));
        var host = new ReplicaHost(_world, _nodes[node], place, member);
        if (_isCalm)
        {
            host.HasNoFaults(); // A lost image may be noticed, and replaced, after the faults have ended.
        }

        _hostOn[node]?.Remove(); // A former member.
        if (place < _hosts.Count)
        {
            _hostOn[_hosts[place].Node.Index] = null;
            _hosts[place].Remove();
            _hosts.RemoveAt(place);
        }

        _hosts.Insert(place, host);
        _hostOn[node] = host;
    }
}
