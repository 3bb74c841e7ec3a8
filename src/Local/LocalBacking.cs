using Ublk.Frontend.Targets;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Local;

/// <summary>The target behind any frontend: an image, a mirror, memory, or the null target.</summary>
internal sealed class LocalBacking
{
    private readonly Loop _loop;
    private readonly BlockImage? _image;
    private readonly long _markedBytes;
    private readonly List<(Loop Loop, IBlockTarget Target)> _shared = [];

    private LocalBacking(
        Loop loop, IBlockTarget target, PayloadPool pool, LocalMirror? mirror, BlockImage? image)
    {
        _image = image;
        _markedBytes = image?.SizeBytes ?? 0;
        _loop = loop;
        Target = target;
        Pool = pool;
        Mirror = mirror;
    }

    /// <summary>Where requests go.</summary>
    public IBlockTarget Target { get; }

    /// <summary>Payload memory for requests.</summary>
    public PayloadPool Pool { get; }

    /// <summary>The replicated volume; null for other targets.</summary>
    public LocalMirror? Mirror { get; }

    /// <summary>Opens the target; for a mirror, completes when the volume is served.</summary>
    /// <param name="pool">Payload memory for targets that have no pool of their own.</param>
    /// <param name="requests">Maximum requests in flight.</param>
    /// <param name="lockLimit">How long to wait for locked images.</param>
    public static async Task<LocalBacking> StartAsync(
        LocalOptions options, Loop loop, PayloadPool pool, RunDirectory run, int requests,
        TimeSpan lockLimit, TimeProvider time)
    {
        if (options.Target == LocalTargetKind.Mirror)
        {
            LocalMirror mirror = await LocalMirror.StartAsync(options, loop, run, requests, lockLimit, time);
            return new LocalBacking(loop, mirror.Target, mirror.Pool, mirror, image: null);
        }

        if (options.Target == LocalTargetKind.Image)
        {
            BlockImage image = await LockedImages.OpenAsync(() => OpenImage(options), lockLimit, time);
            IBlockTarget served = await ServeAsync(options, image, loop, requests);
            return new LocalBacking(loop, served, pool, mirror: null, image);
        }

        IBlockTarget target = await loop.InvokeAsync<IBlockTarget>(
            () => options.Target == LocalTargetKind.Memory
                ? new MemoryTarget(options.SizeBytes, requests)
                : new NullTarget(loop, options.SizeBytes, requests));
        return new LocalBacking(loop, target, pool, mirror: null, image: null);
    }

    /// <summary>The same storage for another loop, until <see cref="StopAsync"/>. Not for mirrors.</summary>
    public async Task<IBlockTarget> ShareAsync(Loop loop)
    {
        // All loops use one open file, so they have one lock, and a flush covers the writes of all.
        IBlockTarget target = await loop.InvokeAsync(() => Target switch
        {
            ImageTarget => ImageTarget.Create(_image!, Target.Limits, loop),
            NullTarget => new NullTarget(loop, Target.SizeBytes, Target.Limits.MaxRequests),
            MemoryTarget => Target,
            _ => throw new InvalidOperationException("a mirror is served by one loop"),
        });
        _shared.Add((loop, target));
        return target;
    }

    /// <summary>Finishes requests in flight and closes the target. Stop the frontends first.</summary>
    public async Task StopAsync()
    {
        if (Mirror is not null)
        {
            await Mirror.StopAsync();
            return;
        }

        if (_image is not null && _image.SizeBytes != _markedBytes)
        {
            RawImages.Remember(_image);
        }

        foreach ((Loop loop, IBlockTarget target) in _shared.Append((_loop, Target)))
        {
            await loop.InvokeAsync(target.Dispose);
        }
    }

    private static BlockImage OpenImage(LocalOptions options)
    {
        try
        {
            return BlockImage.Open(options.Image, options.ReadOnly, options.Direct);
        }
        catch (BlockImageException missing) when (missing.Error == BlockImageError.Missing)
        {
            // An empty file must not take the place of data that a waiting device or a replica has lost.
            if (options.TakenOverId is not null || RawImages.IsReplica(options.Image))
            {
                throw;
            }

            throw new BlockImageException(missing.Error, $"{missing.Message}; for a new, empty image, " +
                $"create it first: truncate -s 10G {ShellWord.Quote(options.Image)}");
        }
    }

    private static async Task<IBlockTarget> ServeAsync(
        LocalOptions options, BlockImage image, Loop loop, int requests)
    {
        try
        {
            if (!options.ReadOnly && options.TakenOverId is null)
            {
                ReplicaFormat.RequireNoReplica(options.Image, "add --read-only, or serve a copy of it");
            }

            // The format first: a compressed file has an odd size too, and extending it does not help.
            if (!options.IsRaw && options.TakenOverId is null)
            {
                RawImages.Require(image);
            }

            BlockLimits limits = ImageTarget.LimitsOf(image, options.BlockBytes, requests);
            RawImages.Remember(image);
            return await loop.InvokeAsync(() => ImageTarget.Create(image, limits, loop));
        }
        catch
        {
            image.Dispose();
            throw;
        }
    }
}
