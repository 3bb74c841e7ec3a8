using System.Net.Security;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;
using Ublk.Testing;
using Ublk.Testing.Replicas;
using Ublk.Tests.Unit.Uring;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;
using Ublk.Wire.Sessions;
using Ublk.Wire.Transport;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Peers;

/// <summary>
/// A volume attached over real sockets to replicas of other nodes, with one of its own, all on one loop that
/// the test turns; and a host that knows what it wrote, by stamps in every sector.
/// </summary>
internal sealed class PeerVolume : IDisposable
{
    public const int BlockBytes = 4096;

    private static readonly ClusterId s_cluster = new(77);

    private readonly TempDirectory _directory = new();
    private ulong[] _stamps;
    private bool[] _isBusy;
    private ulong _lastOperation;

    public PeerVolume(
        IReadOnlyList<IPeerNet> nets, bool hasLocal = true, bool hasTls = false, long sizeBytes = 16 << 20,
        bool hasChecksums = false)
    {
        HasChecksums = hasChecksums;
        Authority = hasTls ? new TestAuthority(TimeProvider.System) : null;
        SizeBytes = sizeBytes;
        Loop = new Loop(
            new LoopOptions { MaxOperations = 8192, BufferTableSlots = 64, FileTableSlots = 64 },
            TimeProvider.System);
        Transport = new RingTransport(Loop, new RingTransportOptions());
        Pool = PayloadPool.ForWrites(32 << 20, Loop);
        _stamps = new ulong[sizeBytes / BlockBytes];
        _isBusy = new bool[_stamps.Length];
        HasLocal = hasLocal;
        if (hasLocal)
        {
            Nodes.Add(new PeerNode(this, 1, null, _directory));
        }

        foreach (IPeerNet net in nets)
        {
            Nodes.Add(new PeerNode(this, (uint)Nodes.Count + (hasLocal ? 1u : 2u), net, _directory));
        }
    }

    public Loop Loop { get; }

    public RingTransport Transport { get; }

    public PayloadPool Pool { get; }

    public long SizeBytes { get; private set; }

    public bool HasLocal { get; }

    public bool HasChecksums { get; }

    public List<PeerNode> Nodes { get; } = [];

    /// <summary>Issues certificates to the nodes; null without TLS.</summary>
    public TestAuthority? Authority { get; }

    public ClusterVolumeTarget Volume { get; private set; } = null!;

    /// <summary>How long a stopping writer tries to finish its requests.</summary>
    public TimeSpan StopLimit { get; set; } = TimeSpan.FromSeconds(20);

    /// <summary>How long a write may wait before it is sent to a spare replica.</summary>
    public TimeSpan BatchDelay { get; init; } = TimeSpan.FromMilliseconds(1);

    /// <summary>The epoch that was given out last.</summary>
    public ulong LastEpoch { get; set; }

    /// <summary>How many requests for an epoch are refused.</summary>
    public int EpochsRefused { get; set; }

    public int OpenCount { get; private set; }

    /// <summary>A copy of the stamp that each block was last acknowledged with.</summary>
    public ulong[] Stamps => [.. _stamps];

    public long Completed { get; private set; }

    /// <summary>Memory for incoming writes of nodes that start from now on.</summary>
    public long IncomingBytes { get; set; } = 16 << 20;

    public Random Random { get; } = new(3);

    public SessionOptions SessionOf(uint node, bool isAsked) => new()
    {
        Cluster = s_cluster, Node = new NodeId(node), AllowsUnproved = Authority is null,
        StopsWhenBlocked = isAsked,
    };

    /// <summary>One more node, whose replica knows nothing yet.</summary>
    public PeerNode AddNode(IPeerNet net)
    {
        Nodes.Add(new PeerNode(this, (uint)Nodes.Count + (HasLocal ? 1u : 2u), net, _directory));
        return Nodes[^1];
    }

    /// <summary>The volume has grown; what was added reads as zeros.</summary>
    public void OnGrown()
    {
        SizeBytes = Volume.SizeBytes;
        Array.Resize(ref _stamps, (int)(SizeBytes / BlockBytes));
        Array.Resize(ref _isBusy, _stamps.Length);
    }

    /// <summary>A node's side of TLS.</summary>
    public TlsOptions TlsOf(uint node)
    {
        SslStreamCertificateContext certificate = Authority!.Issue(new NodeId(node));
        return new TlsOptions { Certificate = () => certificate, Trust = Authority };
    }

    /// <summary>Attaches the volume, in an epoch above all before.</summary>
    /// <param name="mustServe">Whether to wait until it is served.</param>
    /// <param name="configuration">The quorum configuration; null for a majority of all.</param>
    public void Attach(bool mustServe = true, VolumeConfiguration? configuration = null)
    {
        Volume = Create(Pool, [.. Nodes.Select(node => node.Place)], configuration);
        if (mustServe)
        {
            Until(() => Volume.Served.IsCompleted);
        }
    }

    /// <summary>Another writer of the volume, which knows nothing of the one that is there.</summary>
    /// <param name="configuration">The quorum configuration; null for a majority of all.</param>
    public ClusterVolumeTarget Create(
        PayloadPool pool, IReadOnlyList<VolumePlace> places, VolumeConfiguration? configuration = null) =>
        ClusterVolumeTarget.Create(new ClusterVolumeOptions
        {
            Volume = PeerNode.Volume,
            Writer = new Writer(new NodeId(1), 100 + LastEpoch),
            Configuration = configuration ?? new VolumeConfiguration(
                1, new ReplicaGroup(ReplicaMask.First(Nodes.Count), QuorumRule.Majority(Nodes.Count))),
            Places = places,
            SizeBytes = SizeBytes,
            BlockBytes = BlockBytes,
            AnnouncesPages = HasChecksums,
            NextEpoch = above => EpochsRefused-- > 0
                ? Task.FromException<Epoch>(new IOException("no metadata"))
                : Task.FromResult(new Epoch(LastEpoch = Math.Max(above.Value, LastEpoch) + 1)),
            Tick = TimeSpan.FromMilliseconds(10),
            StopLimit = StopLimit,
            BatchDelay = BatchDelay,
            Backlog = new BacklogBudget(64 << 20),
        }, Loop, pool, TimeProvider.System);

    /// <summary>Turns the loop until a condition holds.</summary>
    public void Until(Func<bool> isSo)
    {
        long start = TimeProvider.System.GetTimestamp();
        while (!isSo())
        {
            bool isLate = TimeProvider.System.GetElapsedTime(start) > Wait.Limit;
            Assert.False(isLate, isLate ? Volume?.Describe() : null);
            _ = Loop.DrainOrWait(TimeSpan.FromMilliseconds(20));
        }
    }

    public void UntilInSync() => Until(
        () => Volume.Status().All(place => place.Stage == ReplicaStage.InSync));

    /// <summary>Begins a write of some free blocks, of fresh stamps; false when there is no room.</summary>
    public bool TryWrite(int maxBlocks = 16)
    {
        int count = Random.Next(1, maxBlocks + 1), first = Random.Next(_stamps.Length - count + 1);
        if (Array.IndexOf(_isBusy, true, first, count) >= 0 ||
            !Pool.TryRent(count * BlockBytes, out IoBuffer buffer))
        {
            return false;
        }

        ulong stamp = ++_lastOperation;
        SectorStamps.Fill(buffer.Span, stamp);
        Begin(BlockOperation.Write, first, count, buffer, _ => _stamps.AsSpan(first, count).Fill(stamp));
        return true;
    }

    /// <summary>Begins a read of some free blocks, which must show what was written last.</summary>
    public bool TryRead(int first, int count)
    {
        if (Array.IndexOf(_isBusy, true, first, count) >= 0 ||
            !Pool.TryRent(count * BlockBytes, out IoBuffer buffer))
        {
            return false;
        }

        Begin(BlockOperation.Read, first, count, buffer, bytes =>
        {
            for (int sector = 0; sector < count * 8; sector++)
            {
                ulong found = SectorStamps.Read(bytes.Span.Slice(sector * 512, 512));
                if (found != _stamps[first + sector / 8])
                {
                    Assert.Fail($"block {first + sector / 8}: {found} for {_stamps[first + sector / 8]}");
                }
            }
        });
        return true;
    }

    public void Flush() => Begin(BlockOperation.Flush, 0, 0, default, _ => { });

    /// <summary>Waits until nothing is in flight.</summary>
    public void Settle() => Until(() => OpenCount == 0);

    /// <summary>Reads everything.</summary>
    public void CheckAll()
    {
        Settle();
        for (int first = 0; first < _stamps.Length; first += 64)
        {
            int begin = first;
            Until(() => TryRead(begin, Math.Min(64, _stamps.Length - begin)));
        }

        Settle();
    }

    /// <summary>Stops everything in order: nothing is left.</summary>
    public void Stop()
    {
        Run(Volume.StopAsync());
        Assert.Equal(Pool.CapacityBytes, Pool.FreeBytes);
        Assert.Equal(0, Pool.ExtraUnits);
        foreach (PeerNode node in Nodes)
        {
            Assert.Empty(node.Failures);
            node.Stop();
        }
    }

    /// <summary>All images have what the host knows, or those of some nodes.</summary>
    public void AssertIdentical(params PeerNode[] some)
    {
        foreach (PeerNode node in some.Length > 0 ? some : [.. Nodes])
        {
            ulong[] found = SectorStamps.ReadAll(node.Image, SizeBytes);
            for (int sector = 0; sector < found.Length; sector++)
            {
                Assert.True(
                    found[sector] == _stamps[sector / 8],
                    $"{node.Image}, sector {sector}: {found[sector]} for {_stamps[sector / 8]}");
            }
        }
    }

#pragma warning disable VSTHRD002 // The tasks have ended; the loop was turned for it.
    public void Run(Task task)
    {
        Until(() => task.IsCompleted);
        task.GetAwaiter().GetResult();
    }
#pragma warning restore VSTHRD002

    public void Dispose()
    {
        if (Volume is not null)
        {
            Run(Volume.StopAsync());
        }

        foreach (PeerNode node in Nodes)
        {
            node.Stop();
        }

        Run(Transport.StopAsync());
        Transport.Dispose();
        Pool.Dispose();
        Loop.Dispose();
        Authority?.Dispose();
        _directory.Dispose();
    }

    private void Begin(
        BlockOperation operation, int first, int count, IoBuffer buffer, Action<IoBuffer> onDone)
    {
        _isBusy.AsSpan(first, count).Fill(true);
        OpenCount++;
        Volume.Submit(
            new BlockRequest(
                operation, BlockRequestFlags.None, (long)first * BlockBytes, (long)count * BlockBytes, buffer,
                _lastOperation),
            new Ending(this, first, count, buffer, onDone));
    }

    // As a frontend does: its own share of the payload goes back at the end.
    private sealed class Ending(
        PeerVolume volume, int first, int count, IoBuffer buffer, Action<IoBuffer> onDone) : IBlockCompletion
    {
        public void OnBlockCompleted(ulong token, BlockStatus status)
        {
            volume.OpenCount--;
            volume.Completed++;
            volume._isBusy.AsSpan(first, count).Clear();
            Assert.Equal(BlockStatus.Ok, status);
            onDone(buffer);
            if (buffer.LengthBytes > 0)
            {
                volume.Pool.Return(buffer);
            }
        }
    }
}
