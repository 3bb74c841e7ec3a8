using Ublk.Replication.Pacing;
using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <summary>
/// A volume whose replicas are all in this process. There is no cluster, so its epochs and configurations
/// come from what the replicas have recorded (<see cref="LocalAgreement"/>).
/// </summary>
public sealed partial class MirrorTarget : VolumeTarget, IReplicaOwner
{
    private readonly LocalVolumeFiles _found;
    private readonly LocalReplica[] _replicas;
    private readonly bool[] _isNewcomer;
    private readonly ReplicaMember?[] _members;
    private readonly int _local = -1;

    private MirrorTarget(LocalVolumeFiles found, Loop loop, PayloadPool pool)
        : base(loop, pool, shared: null, LimitsOf(found), found.Replicas.Count, new Contention())
    {
        LocalVolumeOptions options = found.Options;
        _found = found;
        _replicas = new LocalReplica[Links.Length];
        _isNewcomer = new bool[Links.Length];
        _members = found.Members();
        VerifiesEveryRead = found.VerifiesEveryRead;
        var settings = new LocalReplicaSettings(options.Direct, options.LiveDirectory, options.Writer);
        Turn.Begin();
        for (int place = 0; place < _replicas.Length; place++)
        {
            var replica = new LocalReplica(options.Images[place], settings, loop, Memory, Turn, this)
            {
                Problem = found.Problems[place],
            };
            _replicas[place] = replica;
            Links[place] = new LocalLink(replica, Memory);
            _isNewcomer[place] = found.IsBlank(place) && !found.NeedsAll;
            if (found.Replicas[place] is { } files)
            {
                Name(place, files);
                replica.Attach(files);
                _local = _local < 0 && !_isNewcomer[place] ? place : _local;
            }
        }

        Start(_local < 0 ? null : _replicas[_local], options.Tick, options.StopLimit);
        Turn.End();
    }

    /// <summary>Whether an open replica has data that no scrub has given checksums yet.</summary>
    public bool LacksChecksums =>
        Array.Exists(_replicas, replica => replica.IsOpen && !replica.Driver!.Machine.Checksums.AreFilled);

    private ReplicaGroup Group => new(ReplicaMask.First(_replicas.Length), _found.Rule);

    /// <summary>Puts opened replicas on a loop, and begins to claim the volume.</summary>
    /// <param name="files">The replicas; owned from now on, also when this throws.</param>
    /// <param name="loop">The loop; the caller is its thread.</param>
    /// <param name="pool">Holds the payload of writes: at least 8 MiB, for this volume alone.</param>
    /// <exception cref="LoopFullException">The loop is at capacity.</exception>
    public static MirrorTarget Create(LocalVolumeFiles files, Loop loop, PayloadPool pool)
    {
        try
        {
            return new MirrorTarget(files, loop, pool);
        }
        catch
        {
            files.Dispose();
            throw;
        }
    }

    private protected override void AskForEpoch(Epoch above)
    {
        const long Forever = long.MaxValue / 4;
        LocalAgreement agreement = _found.Agreement;
        SizeBytes = agreement.SizeBytes;
        var attempt = new PrimaryOptions
        {
            Volume = _found.Any.Identity.Volume,
            Epoch = Writer.HasBegun ? new Epoch(above.Value + 1) : _found.FirstEpoch,
            Writer = _found.Options.Writer,
            Configuration = new VolumeConfiguration(agreement.Number, Group),
            Members = _members,
            Local = _local,
            SizeBytes = agreement.SizeBytes,
            BlockBytes = Limits.LogicalBlockBytes,
            Serving = Serving,
        };
        Begin(_found.NeedsAll ? attempt with { ClaimGraceNs = Forever } : attempt);
    }

    // What every open replica can do. A later replica that cannot punch holes writes zeros instead.
    private static BlockLimits LimitsOf(LocalVolumeFiles files)
    {
        BlockLimits limits = LimitsOf(
            files.Any.Opened.Superblock.LogicalBlockBytes, files.VerifiesEveryRead,
            files.Options.MaxRequests);
        BlockImage[] images = [.. files.Replicas.OfType<ReplicaFiles>().Select(replica => replica.Image)];
        int physical = Math.Max(limits.PhysicalBlockBytes, images.Max(image => image.PhysicalBlockBytes));
        bool canPunch = images.All(image => image.CanPunchHole);
        return limits with
        {
            PhysicalBlockBytes = physical,
            OptimalIoBytes = Math.Max(limits.OptimalIoBytes, physical),
            MemoryAlignBytes = Math.Max(1, images.Max(image => image.MemoryAlignBytes)),
            DiscardGranularityBytes = canPunch ? limits.DiscardGranularityBytes : 0,
            MaxDiscardBytes = canPunch ? limits.MaxDiscardBytes : 0,
        };
    }
}
