using Ublk.Replication.State;
using Ublk.Tests.Simulation.Judge;
using Ublk.Tests.Simulation.World;
using Ublk.Wire.Blocks;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>
/// Scripted histories: the schedule for one rule, with the same world, watchers and judge as any other
/// history. Only small timing differences are random.
/// </content>
internal sealed partial class ClusterHistory
{
    private const long StepLimitNs = 120 * LatencyModel.Second;

    /// <summary>Plays a schedule, then lets everything come to its end, and judges.</summary>
    /// <param name="options">The world; without faults of its own.</param>
    /// <exception cref="HistoryException">A guarantee was violated, or a step never ends.</exception>
    public static void Play(SimulationOptions options, WorldPools pools, Action<ClusterHistory> script)
    {
        pools.Reset();
        var world = new ClusterWorld(options, pools) { MaxHotGrains = 4096, IsScripted = true };
        try
        {
            var history = new ClusterHistory(world);
            foreach (ReplicaHost host in history._hosts)
            {
                host.Open();
                host.Image.Survives = Survival.Nothing;
                host.Checksums.Survives = Survival.Nothing;
            }

            (history._log is null ? history.Control : (Action)history.FollowLog)();
            script(history);
            history.Finish();
        }
        catch (Exception failure)
        {
            throw new HistoryException($"{failure.Message}\n{world.Story()}", failure);
        }
    }

    /// <summary>
    /// With more uncertain regions than this, attaching leaves lagging replicas to a resync.
    /// </summary>
    public int RegionsBeforeServing { get; set; } = 8;

    /// <summary>With more uncertain regions than this, a voided replica may lead.</summary>
    public int RegionsAfterOutage { get; set; } = int.MaxValue;

    /// <summary>Time between two background copies, for writers that attach the volume.</summary>
    public int CopyIntervalMs { get; set; }

    /// <summary>Whether the copies of writers that attach the volume yield on the network.</summary>
    public bool YieldsOnNetwork { get; set; }

    /// <summary>The replica in a place.</summary>
    public ReplicaHost this[int place] => _hosts[place];

    /// <summary>The machine that serves the volume now; null if none does.</summary>
    public VolumeMachine? Volume => _writer?.Machine.Volume;

    /// <summary>Flips a bit of a block on one replica.</summary>
    public void TurnBit(int place, int block)
    {
        _world.IsDecaying = true;
        TurnBit(_hosts[place], (block + 1L) * _options.BlockBytes - 1, 0);
    }

    /// <summary>Corrupts the stored checksum of a block, while the replica is closed.</summary>
    public void TurnChecksumBit(int place, int block)
    {
        _world.IsDecaying = true;
        _hosts[place].TurnChecksumBit((long)block * _options.BlockBytes);
    }

    /// <summary>
    /// The disk of a replica says that its next write has succeeded, but does not store it there.
    /// </summary>
    public void DropNextWrite(int place)
    {
        _world.IsDecaying = true;
        _hosts[place].Image.Stray(after: 1);
    }

    /// <inheritdoc cref="ClusterWorld.ZeroCopyReads"/>
    public int ZeroCopyReads => _world.ZeroCopyReads;

    /// <summary>The world's clock, in milliseconds.</summary>
    public long NowMs => _world.Clock.Now / LatencyModel.Millisecond;

    /// <summary>The current writer.</summary>
    public PrimaryHost Writer => _writer!;

    /// <summary>Lets time pass.</summary>
    /// <param name="milliseconds">How much.</param>
    public void Pass(int milliseconds) =>
        RunUntil(() => false, milliseconds * LatencyModel.Millisecond, mustCome: false);

    /// <summary>Lets time pass until a condition holds.</summary>
    public void Until(Func<bool> isSo) => RunUntil(isSo, StepLimitNs, mustCome: true);

    /// <summary>A node asks for the volume, in a new epoch.</summary>
    public void Attach(int node)
    {
        if (_log is null)
        {
            StartWriter(node, ++_epoch);
        }
        else
        {
            TakeOver(node);
        }
    }

    /// <summary>A node asks for the volume in an epoch that the metadata gave out before.</summary>
    public void AttachIn(int node, ulong epoch) => StartWriter(node, epoch);

    /// <summary>A node that knows an old configuration asks for the volume, in a new epoch.</summary>
    public void AttachAsOf(int node, ulong configuration) => StartWriter(
        node, ++_epoch, _records.FindLast(record => record.Configuration.Number == configuration));

    /// <summary>A node gets the volume, in a new epoch.</summary>
    public void Serve(int node)
    {
        Attach(node);
        Until(() => _writer?.Node == _nodes[node]);
    }

    /// <summary>The host writes a block; the answer is not waited for.</summary>
    /// <param name="block">The first block.</param>
    public void Write(int block, int count = 1) => _client.Submit(BlockOperation.Write, block, count);

    /// <summary>The host discards blocks; the answer is not waited for.</summary>
    /// <param name="block">The first block.</param>
    public void Discard(int block, int count) => _client.Submit(BlockOperation.Discard, block, count);

    /// <summary>From now on, every write says that a flush follows it.</summary>
    public void AnnounceFlushes() => _client.AnnouncesFlushes = true;

    /// <summary>The host writes a block, and waits for the reply.</summary>
    public void WriteDone(int block)
    {
        Write(block);
        Done();
    }

    /// <summary>The host reads a block; the answer is not waited for.</summary>
    /// <param name="block">The first block.</param>
    public void Read(int block, int count = 1) => _client.Submit(BlockOperation.Read, block, count);

    /// <summary>The host reads a block, and waits for the reply.</summary>
    public void ReadDone(int block)
    {
        Read(block);
        Done();
    }

    /// <summary>The host reads a block, and the read must fail.</summary>
    public void ReadFails(int block)
    {
        int before = _client.OkCount;
        ReadDone(block);
        Expect(_client.OkCount == before, $"block {block} cannot be read");
    }

    /// <summary>The host reads a block, and the read must not fail.</summary>
    public void ReadSucceeds(int block)
    {
        int before = _client.OkCount;
        ReadDone(block);
        Expect(_client.OkCount == before + 1, $"block {block} can be read");
    }

    /// <summary>The replicas are compared.</summary>
    public void Scrub()
    {
        PrimaryHost writer = Writer;
        writer.Scrub();
        Until(() => writer.Scrubbed is not null);
    }

    /// <summary>The volume has been at rest for so long that nothing is hot any more.</summary>
    public void Rest()
    {
        FlushDone();
        Until(() => _hosts.TrueForAll(host => host.Machine is not { State.Intents.Count: > 0 }));
    }

    /// <summary>The same, but one replica may be away.</summary>
    /// <param name="away">Its place.</param>
    public void RestOthers(int away) => Until(() => _hosts.TrueForAll(
        host => host.Place == away || host.Machine is not { State.Intents.Count: > 0 }));

    /// <summary>The host flushes; the answer is not waited for.</summary>
    public void Flush() => _client.Submit(BlockOperation.Flush, 0, 0);

    /// <summary>The host flushes, and waits for the reply.</summary>
    public void FlushDone()
    {
        Flush();
        Done();
    }

    /// <summary>Waits until all requests of the host are answered.</summary>
    public void Done() => Until(() => _client.OpenCount == 0);

    /// <summary>The host writes a block, and gets the reply before those of earlier requests.</summary>
    public void WriteDoneFirst(int block)
    {
        int before = OpenCount;
        Expect(before > 0, "something is asked for");
        Write(block);
        Until(() => OpenCount <= before);
        Expect(OpenCount == before, "only the last one is answered");
    }

    /// <summary>Requests without an answer.</summary>
    public int OpenCount => _client.OpenCount;

    /// <summary>Cuts all links of a node.</summary>
    public void CutOff(int node)
    {
        for (int other = 0; other < _nodes.Length; other++)
        {
            CutBetween(node, other);
        }
    }

    /// <summary>Cuts off a node, and waits until the volume continues without it.</summary>
    public void LeaveOut(int node)
    {
        CutOff(node);
        Until(() => !Volume!.Replicas.Connected.Has(_hostOn[node]!.Place));
    }

    /// <summary>Cuts the link between two nodes.</summary>
    public void CutBetween(int one, int other)
    {
        _world.Network.Cut(one, other);
        _world.Network.Cut(other, one);
    }

    /// <summary>Restores all links of a node.</summary>
    public void Heal(int node) => Join(node);

    /// <summary>The process of a node is killed.</summary>
    public void Kill(int node) => Stop(node, losesPower: false);

    /// <summary>A node loses power: nothing of its replica survives that was not synced.</summary>
    public void LosePower(int node) => Stop(node, losesPower: true);

    /// <summary>A node comes back.</summary>
    public void Restart(int node)
    {
        Start(node);
        Until(() => _hostOn[node] is null or { Machine: not null });
    }

    /// <summary>Freezes a node.</summary>
    public void Freeze(int node) => _nodes[node].Freeze();

    /// <summary>Resumes a frozen node.</summary>
    public void Thaw(int node) => _nodes[node].Thaw();

    /// <summary>Sets the latency of operations on a replica's disk.</summary>
    public void SlowDisk(int place, int milliseconds) =>
        _hosts[place].Image.Latency = Exactly(milliseconds);

    /// <summary>Sets the latency of syncs on a replica's disk.</summary>
    public void SlowSync(int place, int milliseconds) =>
        _hosts[place].Image.SyncLatency = Exactly(milliseconds);

    /// <summary>Sets the latency of writes to a replica's ring.</summary>
    public void SlowRing(int place, int milliseconds) => _hosts[place].Ring.Latency = Exactly(milliseconds);

    /// <summary>Writes to a replica's ring fail from now on.</summary>
    public void FailRing(int place) => _hosts[place].Ring.WriteErrorPermille = 1000;

    /// <summary>The disk of a replica is full from now on.</summary>
    /// <param name="block">From this block of the volume on; below it everything was written before.</param>
    public void FillDisk(int place, int block = 0) => _hosts[place].Image.Faults =
        ImageFaults.None with { FullFrom = (long)block * _options.BlockBytes };

    /// <summary>
    /// Writes to a replica's disk fail from now on. Reads may still show part of their data, from memory
    /// only.
    /// </summary>
    public void FailWrites(int place) =>
        _hosts[place].Image.Faults = ImageFaults.None with { WriteErrorPermille = 1000 };

    /// <summary>The next few reads of the disk of a replica fail.</summary>
    public void FailReads(int place, int count) => _hosts[place].Image.FailingReads = count;

    /// <summary>Syncs of the disk of a replica fail from now on.</summary>
    public void FailSyncs(int place) =>
        _hosts[place].Image.Faults = ImageFaults.None with { SyncErrorPermille = 1000 };

    /// <summary>Ends the faults of a replica's disk.</summary>
    public void Mend(int place) => _hosts[place].HasNoFaults();

    /// <summary>Sets the latency of messages from a node, for new sessions.</summary>
    public void SlowWays(int node, int milliseconds)
    {
        for (int other = 0; other < _nodes.Length; other++)
        {
            SlowWay(node, other, milliseconds);
        }
    }

    /// <summary>Sets the latency of messages from one node to another, for new sessions.</summary>
    public void SlowWay(int from, int to, int milliseconds) =>
        _world.Network.SetLatency(from, to, Exactly(milliseconds));

    /// <summary>The session between two nodes is reset.</summary>
    public void Reset(int one, int other) => _world.Network.ResetBetween(one, other);

    /// <summary>A node's disk is lost, and a replica on an empty disk takes its place.</summary>
    public void LoseDisk(int node)
    {
        DestroyDisk(node);
        Until(() => !IsChanging);
    }

    /// <summary>The same; the empty replica waits until a writer serves the volume.</summary>
    public void DestroyDisk(int node)
    {
        ReplaceDisk(node);
        Expect(IsChanging, "the disk is replaced");
        Restart(node);
    }

    /// <summary>A member gives its place to an empty replica on a node that has none.</summary>
    public void Exchange(int place, int node) =>
        BeginChange(Newest.Configuration.Group.Members.Without(place), node);

    /// <summary>A member is removed, and its place is freed.</summary>
    public void RemoveDone(int place)
    {
        BeginChange(Newest.Configuration.Group.Members.Without(place), NoPlace);
        Until(() => !IsChanging);
        _writer!.Remove(place);
        Until(() => !Volume!.Replicas.Connected.Has(place));
    }

    /// <summary>An empty replica in a place that was freed becomes the only member.</summary>
    public void ReplaceAllDone(int place, int node)
    {
        BeginChange(default, node, place);
        Until(() => !IsChanging);
    }

    /// <summary>Whether a change of membership is in progress.</summary>
    public bool IsExchanging => IsChanging;

    /// <summary>The volume is to become larger; that is not waited for.</summary>
    public void BeginToGrow() => Grow();

    /// <summary>The volume becomes larger.</summary>
    /// <returns>Its first new block.</returns>
    public int GrowDone()
    {
        int block = _world.Checker.Blocks;
        BeginToGrow();
        Until(() => !IsChanging && _world.Checker.Blocks > block);
        return block;
    }

    /// <summary>Whether this node is the writer.</summary>
    public bool IsServedBy(int node) => _writer?.Node == _nodes[node];

    /// <summary>Whether the volume has a writer.</summary>
    public bool IsServed => _writer is not null;

    /// <summary>Whether a node has the volume, or asks for it.</summary>
    public bool IsAsking(int node) => _primaries.Exists(primary => primary.Node == _nodes[node]);

    /// <summary>Fails the schedule unless a condition holds.</summary>
    public static void Expect(bool isSo, string what)
    {
        if (!isSo)
        {
            throw new HistoryException($"expected: {what}");
        }
    }

    private static LatencyModel Exactly(int milliseconds) =>
        new(milliseconds * LatencyModel.Millisecond, milliseconds * LatencyModel.Millisecond);
}
