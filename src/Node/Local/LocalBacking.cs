using Ublk.Frontend.Targets;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Local;

/// <summary>The target behind any frontend: an image, a mirror, memory, or the null target.</summary>
internal sealed class LocalBacking
{
    private readonly Loop _loop;

    private LocalBacking(Loop loop, IBlockTarget target, PayloadPool pool, LocalMirror? mirror)
    {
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
    /// <param name="options">What is served and how.</param>
    /// <param name="loop">The loop it will live on.</param>
    /// <param name="pool">Payload memory for targets that have no pool of their own.</param>
    /// <param name="run">The run directory.</param>
    /// <param name="requests">Maximum requests in flight.</param>
    /// <param name="lockLimit">How long to wait for locked images.</param>
    /// <param name="time">Clock.</param>
    public static async Task<LocalBacking> StartAsync(
        LocalOptions options, Loop loop, PayloadPool pool, RunDirectory run, int requests,
        TimeSpan lockLimit, TimeProvider time)
    {
        if (options.Target == LocalTargetKind.Mirror)
        {
            LocalMirror mirror = await LocalMirror.StartAsync(
                options, loop, run, requests, lockLimit, time).ConfigureAwait(false);
            return new LocalBacking(loop, mirror.Target, mirror.Pool, mirror);
        }

        BlockImage? image = options.Target == LocalTargetKind.Image
            ? await LockedImages.OpenAsync(
                () => BlockImage.Open(options.Image, options.ReadOnly, options.Direct), lockLimit, time)
                .ConfigureAwait(false)
            : null;
        IBlockTarget target = await loop.InvokeAsync(() => CreateTarget(options, image, loop, requests))
            .ConfigureAwait(false);
        return new LocalBacking(loop, target, pool, mirror: null);
    }

    /// <summary>Finishes requests in flight and closes the target. Stop the frontends first.</summary>
    public async Task StopAsync()
    {
        if (Mirror is not null)
        {
            await Mirror.StopAsync().ConfigureAwait(false);
            return;
        }

        await _loop.InvokeAsync(Target.Dispose).ConfigureAwait(false);
    }

    private static IBlockTarget CreateTarget(
        LocalOptions options, BlockImage? image, Loop loop, int requests)
    {
        if (image is null)
        {
            return options.Target == LocalTargetKind.Memory
                ? new MemoryTarget(options.SizeBytes, requests)
                : new NullTarget(loop, options.SizeBytes, requests);
        }

        try
        {
            BlockLimits limits = ImageTarget.LimitsOf(image, options.BlockBytes, requests);
            return ImageTarget.Create(image, limits, loop);
        }
        catch
        {
            image.Dispose();
            throw;
        }
    }
}
