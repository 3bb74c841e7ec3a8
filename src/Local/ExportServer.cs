using Ublk.Common;
using Ublk.Frontend.Nbd;
using Ublk.Uring;

namespace Ublk.Local;

/// <summary>What to export, and where.</summary>
internal sealed record LocalExportOptions
{
    /// <summary>The exports by name; the first is the default. A mirror is always the only export.</summary>
    public required IReadOnlyList<(string Name, LocalOptions Served)> Exports { get; init; }

    /// <summary>Address and TLS, for all of them.</summary>
    public required NbdOffer Offer { get; init; }

    /// <summary>Payload memory in bytes.</summary>
    public required long PoolBytes { get; init; }

    /// <summary>Processor of the loop; null for any.</summary>
    public int? Processor { get; init; }
}

/// <summary>One loop thread with its export targets, payload memory and NBD server.</summary>
internal sealed class ExportServer
{
    // A process that holds an image's lock may be about to release it.
    private static readonly TimeSpan s_lockLimit = TimeSpan.FromMilliseconds(500);

    private readonly LoopThread _thread;
    private readonly List<LocalBacking> _backings = [];
    private PayloadPool? _pool;
    private NbdService? _nbd;
    private LocalGuests? _guests;

    private ExportServer(LoopThread thread) => _thread = thread;

    /// <summary>What is served, in the order of the options.</summary>
    public IReadOnlyList<LocalBacking> Backings => _backings;

    /// <summary>Where it listens.</summary>
    public NbdAddress Address => _nbd!.Address;

    /// <summary>Opens the targets, starts the loop, and accepts clients.</summary>
    /// <param name="onFault">Called if the loop fails; the process must then exit.</param>
    public static async Task<ExportServer> StartAsync(
        LocalExportOptions options, RunDirectory run, TimeProvider time, Action<Exception> onFault)
    {
        LoopThread thread = await LoopThread.StartAsync(
            new LoopOptions { Name = "qublk-loop", Processor = options.Processor, MaxOperations = 16384 },
            time, onFault);
        var server = new ExportServer(thread);
        try
        {
            await server.OpenAsync(options, run, time);
            return server;
        }
        catch
        {
            await server.StopAsync(TimeSpan.Zero);
            throw;
        }
    }

    /// <summary>Closes the connections gracefully, closes the targets, and stops the loop.</summary>
    /// <param name="limit">Longest wait for clients.</param>
    public async Task StopAsync(TimeSpan limit)
    {
        if (_backings is [{ Mirror.Target.HasLostWrites: true }])
        {
            _guests?.Fence();
        }

        if (_nbd is not null)
        {
            await _nbd.StopAsync(limit);
            _guests?.End();
        }

        foreach (LocalBacking backing in _backings)
        {
            await backing.StopAsync();
        }

        if (_pool is { } pool)
        {
            await _thread.Loop.InvokeAsync(pool.Dispose);
        }

        await _thread.StopAsync();
    }

    private async Task OpenAsync(LocalExportOptions options, RunDirectory run, TimeProvider time)
    {
        Loop loop = _thread.Loop;
        // A mirror has memory of its own.
        bool isMirror = options.Exports[0].Served.Target == LocalTargetKind.Mirror;
        long shared = isMirror ? PayloadPool.MaxBlockBytes : options.PoolBytes;
        PayloadPool pool = _pool = await loop.InvokeAsync(() => new PayloadPool(shared, loop.Buffers));
        var exports = new List<NbdExport>();
        foreach ((string name, LocalOptions served) in options.Exports)
        {
            LocalBacking backing = await LocalBacking.StartAsync(
                served, loop, pool, run, NbdService.TargetRequests, s_lockLimit, time);
            _backings.Add(backing);
            exports.Add(new NbdExport(name, served.Subject, backing.Target, NbdService.TargetRequests));
        }

        var guests = new LocalGuests(run, options.Offer.Address.SocketPath);
        _nbd = await NbdService.BindAsync(
            loop, _backings[0].Pool, exports, options.Offer, number: 1, time, gate: guests.Gate);
        _guests = guests;
        guests.Begin(options.Exports);
        _nbd.Open();
        _backings[0].Mirror?.StartScrubs(Address.ToString(), leaveWord: null);
    }
}
