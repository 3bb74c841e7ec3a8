using Ublk.Replication.Primary;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <content>Opens, closes and reports the replicas.</content>
public sealed partial class MirrorTarget
{
    private protected override bool IsQuiet => Array.TrueForAll(_replicas, replica => replica.IsClosed);

    /// <summary>The status of each replica.</summary>
    public IReadOnlyList<LocalReplicaStatus> Status()
    {
        var status = new LocalReplicaStatus[_replicas.Length];
        for (int place = 0; place < status.Length; place++)
        {
            LocalReplica replica = _replicas[place];
            ReplicaStage stage = StageOf(place);
            status[place] = new LocalReplicaStatus(
                replica.Image, stage, replica.IsOpen ? replica.Driver!.Machine.State.Missing.Count : 0,
                ProblemOf(replica, stage), replica.Damage);
        }

        return status;
    }

    private string? ProblemOf(LocalReplica replica, ReplicaStage stage)
    {
        if (HasLostWrites)
        {
            return "all requests fail, because unflushed writes may be lost; attach it anew";
        }

        return stage == ReplicaStage.InSync ? null : replica.Problem;
    }

    /// <inheritdoc/>
    public override string Describe()
    {
        string text = $"{base.Describe()}, {SizeBytes} bytes in configuration " +
            $"{Primary.Configuration.Number}, newest {Primary.NewestConfiguration}";
        for (int place = 0; place < _replicas.Length; place++)
        {
            text += _replicas[place].Driver is { } driver
                ? $"\n{place}: {driver.Describe()}, connected {Links[place].IsOpen}"
                : $"\n{place}: closed, busy {_replicas[place].IsBusy}";
        }

        return text;
    }

    /// <summary>Closes a replica's files until <see cref="ReopenReplica"/> is called.</summary>
    /// <returns>Completes when they are closed, which waits for the disk.</returns>
    public Task CloseReplica(int place)
    {
        Turn.Begin();
        LocalReplica replica = _replicas[place];
        replica.IsHeld = true;
        Task closed = replica.Closed;
        replica.Lose(hasFailed: false, "it was taken out");
        Turn.End();
        return closed;
    }

    /// <summary>A replica that was taken out, or waits to be opened again, is opened now.</summary>
    public void ReopenReplica(int place)
    {
        _replicas[place].IsHeld = false;
        _replicas[place].Hurry();
    }

    void IReplicaOwner.OnDamageChanged(LocalReplica replica) => OnChanged?.Invoke();

    void IReplicaOwner.OnClosed(LocalReplica replica) => EndIfQuiet();

    string? IReplicaOwner.RefusalOf(LocalReplica replica, ReplicaFiles files) =>
        _found.RefusalOf(files, PlaceOf(replica));

    void IReplicaOwner.OnOpened(LocalReplica replica)
    {
        if (replica.Driver is { } driver)
        {
            int place = PlaceOf(replica);
            _isNewcomer[place] |= _found.Replace(driver.Files, place);
            Name(place, driver.Files);
            ConnectAll();
        }
    }

    private protected override LocalReplica LocalAt(int place) => _replicas[place];

    private protected override bool IsOpen(int place) => _replicas[place].IsOpen;

    private protected override void SetProblem(int place, string problem) =>
        _replicas[place].Problem = problem;

    private protected override void SetDamage(int place, string? damage) => _replicas[place].Damage = damage;

    // An empty replacement must not take part in a recovery, so it waits until the volume is served.
    private protected override bool MayConnect(int place) =>
        Stage == PrimaryStage.Serving ? !IsAhead(_replicas[place]) : !_isNewcomer[place];

    private protected override void OnTick()
    {
        for (int place = 0; place < _replicas.Length; place++)
        {
            _replicas[place].LookAfter();
            if (StageOf(place) == ReplicaStage.InSync)
            {
                _replicas[place].Recovered();
            }
        }

        FollowAgreement(Now);
    }

    private protected override void CloseReplicas()
    {
        foreach (LocalReplica replica in _replicas)
        {
            replica.Close("the volume is closed");
        }

        EndIfQuiet();
    }

    private protected override void ReleaseMemory() => Memory.Free();

    private int PlaceOf(LocalReplica replica) => Array.IndexOf(_replicas, replica);

    // A replica placed from the others' records may turn out to be in another place.
    private void Name(int place, ReplicaFiles files)
    {
        var member = new ReplicaMember(files.Identity.Replica, files.Identity.Incarnation);
        int former = Array.FindIndex(_members, other => other?.Replica == member.Replica);
        if (former >= 0 && former != place && _members[place] is { } other)
        {
            _members[former] = other;
            Tell(former, other);
        }

        _members[place] = member;
        Tell(place, member);
    }

    // Before the first attempt there is no writer to notify.
    private void Tell(int place, ReplicaMember member)
    {
        if (Writer is { HasBegun: true })
        {
            Primary.Add(place, member);
        }
    }
}
