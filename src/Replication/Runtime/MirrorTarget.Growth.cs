using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Blocks;

namespace Ublk.Replication.Runtime;

/// <content>
/// Growth: first every open replica extends its files, which is harmless and reversible. Then the next
/// configuration is sent, and comes into force once enough replicas have it. Also runs if a returning replica
/// knows of an interrupted growth: sizes never decrease, so the others follow it.
/// </content>
public sealed partial class MirrorTarget
{
    /// <summary>Delay before an automatic growth is tried after a failure.</summary>
    private const long GrowthPauseNs = 5_000_000_000;

    private Growth? _growth;
    private long _nextGrowthAt;

    /// <summary>Grows the volume while requests go on. The new part reads as zeros. Any thread.</summary>
    /// <param name="sizeBytes">The new size; the current size changes nothing.</param>
    /// <returns>
    /// Completes when the size is in force, or fails with <see cref="VolumeGrowthException"/>. Once all
    /// replicas have the space it waits, like requests, while no write quorum is available.
    /// </returns>
    /// <exception cref="VolumeGrowthException">The volume cannot grow.</exception>
    public async Task GrowAsync(long sizeBytes)
    {
        Task growth = await Loop.InvokeAsync(() => Grow(sizeBytes)).ConfigureAwait(false);
        await growth.ConfigureAwait(false);
    }

    private Task Grow(long sizeBytes)
    {
        if (sizeBytes == SizeBytes && _growth is null)
        {
            return Task.CompletedTask;
        }

        if (RefusalOf(sizeBytes) is { } refusal)
        {
            throw refusal;
        }

        Turn.Begin();
        ulong number = Math.Max(_found.Agreement.Number, Primary.NewestConfiguration.Value) + 1;
        var growth = new Growth(number, sizeBytes, isAsked: true);
        MakeRoom(growth);
        Turn.End();
        return growth.Done.Task;
    }

    // A growth that still makes room outlives a failed attempt: it must give that room back itself.
    private protected override void AbandonChange()
    {
        if (Stage != PrimaryStage.Failed || IsStopping || _growth is { IsTold: true })
        {
            EndGrowth(new VolumeGrowthException(
                VolumeGrowthError.NotServed, "the volume stopped being served while it grew"));
        }
    }

    private protected override void CompleteChange()
    {
        if (_growth is { IsTold: true } growth)
        {
            _growth = null;
            _ = growth.Done.TrySetResult();
        }
    }

    private VolumeGrowthException? RefusalOf(long sizeBytes)
    {
        int block = _found.Any.Opened.Superblock.LogicalBlockBytes;
        if (sizeBytes % block != 0 || sizeBytes < SizeBytes || sizeBytes > StoreFormat.MaxVolumeBytes)
        {
            return new VolumeGrowthException(VolumeGrowthError.WrongSize,
                sizeBytes < SizeBytes
                    ? $"the volume has {ByteSize.Exact(SizeBytes)} and cannot shrink to " +
                    $"{ByteSize.Exact(sizeBytes)}"
                    : $"a volume of {ByteSize.Exact(sizeBytes)} is invalid: it needs whole blocks of " +
                    $"{block} bytes, and at most {ByteSize.Exact(StoreFormat.MaxVolumeBytes)}");
        }

        if (IsStopping || Primary.Stage != PrimaryStage.Serving)
        {
            return new VolumeGrowthException(VolumeGrowthError.NotServed, "the volume is not served now");
        }

        return _growth is not null || Primary.IsReconfiguring
            ? new VolumeGrowthException(VolumeGrowthError.Busy, "the volume is growing already")
            : ShortageOf();
    }

    private VolumeGrowthException? ShortageOf()
    {
        int unknown = Array.IndexOf(_members, null);
        if (unknown >= 0)
        {
            return new VolumeGrowthException(VolumeGrowthError.TooFew,
                $"{_replicas[unknown].Image} was never open since the volume was created, so the others " +
                "cannot record it; bring it back first");
        }

        ReplicaMask there = Primary.Volume!.Replicas.InStream;
        return Group.HasWriteQuorum(there) ? null : new VolumeGrowthException(VolumeGrowthError.TooFew,
            $"{there.Count} of {_replicas.Length} replicas are available, but {_found.Rule.WriteQuorum} " +
            "must record the new size");
    }

    // A replica with a larger size or newer configuration than the volume is not used until the others have
    // caught up.
    private bool IsAhead(LocalReplica replica)
    {
        MetadataState state = replica.Driver!.Machine.State;
        ulong number = Math.Max(state.Promise.Configuration, state.Configuration?.Number ?? 0);
        return number > Primary.NewestConfiguration.Value ||
            state.SizeBytes > SizeBytes && !Primary.IsReconfiguring;
    }

    private void FollowAgreement(long now)
    {
        if (_growth is not null || now < _nextGrowthAt || IsStopping || Primary.IsReconfiguring ||
            Primary.Stage != PrimaryStage.Serving || !Primary.IsNamed)
        {
            return;
        }

        LocalAgreement agreement = _found.Agreement;
        if (agreement.Number > Primary.Configuration.Number)
        {
            long size = Math.Max(agreement.SizeBytes, SizeBytes);
            MakeRoom(new Growth(agreement.Number, size, isAsked: false));
        }
    }

    // A replica of a different size grows when it joins; its files are untouched until then.
    private void MakeRoom(Growth growth)
    {
        _growth = growth;
        growth.Waiting = 1;
        for (int place = 0; place < _replicas.Length; place++)
        {
            if (_replicas[place] is { IsOpen: true, Driver: { } driver } &&
                driver.Machine.State.SizeBytes == SizeBytes)
            {
                growth.Waiting++;
                driver.WorkElsewhere(() => ReplicaGrowth.MakeRoom(driver.Files, growth.SizeBytes), room =>
                {
                    growth.Rooms.Add((driver, room));
                    TellWhenAllHaveRoom(growth);
                });
            }
        }

        TellWhenAllHaveRoom(growth);
    }

    private void TellWhenAllHaveRoom(Growth growth)
    {
        if (--growth.Waiting > 0 || growth != _growth)
        {
            return;
        }

        string? problem = null;
        foreach ((ReplicaDriver driver, ReplicaRoom room) in growth.Rooms)
        {
            problem ??= driver.IsStopped ? null : room.Problem;
        }

        VolumeGrowthException? refusal = RefusalOfGrowth(growth, problem);
        if (refusal is null)
        {
            growth.IsTold = true;
            Primary.Reconfigure(new VolumeConfiguration(growth.Number, Group), growth.SizeBytes, Now);
        }
        else
        {
            GiveBack(growth, refusal);
        }
    }

    private VolumeGrowthException? RefusalOfGrowth(Growth growth, string? problem)
    {
        if (problem is not null)
        {
            return new VolumeGrowthException(VolumeGrowthError.NoSpace, problem);
        }

        if (Primary.Stage != PrimaryStage.Serving)
        {
            return new VolumeGrowthException(VolumeGrowthError.NotServed, "the volume is not served now");
        }

        return growth.IsAsked ? ShortageOf() : null;
    }

    private void GiveBack(Growth growth, VolumeGrowthException refusal)
    {
        growth.Waiting = 1;
        foreach ((ReplicaDriver driver, ReplicaRoom room) in growth.Rooms)
        {
            if (!driver.IsStopped && room.IsMade)
            {
                growth.Waiting++;
                driver.WorkElsewhere(
                    () => ReplicaGrowth.GiveBack(driver.Files, room), _ => EndGivenBack(growth, refusal));
            }
        }

        EndGivenBack(growth, refusal);
    }

    private void EndGivenBack(Growth growth, VolumeGrowthException refusal)
    {
        if (--growth.Waiting > 0 || growth != _growth)
        {
            return;
        }

        EndGrowth(refusal);
        _nextGrowthAt = Now + GrowthPauseNs;
        foreach (LocalReplica replica in _replicas)
        {
            if (!growth.IsAsked && replica.IsOpen && IsAhead(replica))
            {
                replica.Problem = "it has grown, and the others cannot follow: " + refusal.Message;
            }
        }
    }

    private void EndGrowth(VolumeGrowthException refusal)
    {
        _ = _growth?.Done.TrySetException(refusal);
        _ = _growth?.Done.Task.Exception; // Mark it observed: the task may have no waiter.
        _growth = null;
    }

    /// <summary>A growth under way.</summary>
    /// <param name="number">Number of the configuration that brings it.</param>
    /// <param name="isAsked">Whether an operator asked for it.</param>
    private sealed class Growth(ulong number, long sizeBytes, bool isAsked)
    {
        public ulong Number => number;

        public long SizeBytes => sizeBytes;

        public bool IsAsked => isAsked;

        /// <summary>Unfinished tasks on other threads, plus one while they are being started.</summary>
        public int Waiting { get; set; }

        /// <summary>The result of extending each replica's files.</summary>
        public List<(ReplicaDriver Driver, ReplicaRoom Room)> Rooms { get; } = [];

        /// <summary>
        /// Whether the configuration is being sent; the growth can then no longer be undone.
        /// </summary>
        public bool IsTold { get; set; }

        public TaskCompletionSource Done { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
