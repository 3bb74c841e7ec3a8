using System.Collections.Concurrent;
using System.Net.Sockets;
using Ublk.Frontend.Targets;
using Ublk.Frontend.VhostUser;
using Ublk.Testing;
using Ublk.Testing.VhostUser;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Xunit;

namespace Ublk.Tests.Unit.VhostUser;

/// <summary>A server on a real loop and socket, and a guest with two queues.</summary>
public abstract class VhostUserRig : IAsyncLifetime
{
    protected const int DiskBytes = 8 << 20, Data = TestRing.Data;
    protected const uint In = 0, Out = 1, Flush = 4, GetId = 8, Discard = 11, Zeroes = 13;
    protected const byte Ok = 0, IoError = 1, Unsupported = 2;

    protected static readonly BlockLimits Limits = new()
    {
        HasVolatileCache = true, MaxDiscardBytes = 1 << 20, MaxWriteZeroesBytes = 1 << 20,
    };

    private readonly string _directory = Directory.CreateTempSubdirectory("vhost-").FullName;
    private readonly PayloadPool _pool = new(2 << 20, table: null);
    private LoopThread _thread = null!;
    private VhostUserServer? _server;
    private ImageTarget? _image;
    private string? _imagePath;

    protected TestFrontend Guest { get; } = new(queues: 2);

    protected TestRing Ring => Guest.Rings[0];

    protected Loop Loop => _thread.Loop;

    protected VhostUserServer Server => _server!;

    protected string SocketPath => Path.Combine(_directory, "socket");

    protected ConcurrentQueue<string> Warnings { get; } = new();

    public async ValueTask InitializeAsync() => _thread = await LoopThread.StartAsync(
        new LoopOptions(), TimeProvider.System, failure => Warnings.Enqueue($"{failure}"));

    public async ValueTask DisposeAsync()
    {
        GC.SuppressFinalize(this);
        await StopAsync();
        await Loop.InvokeAsync(() => _image?.Dispose());
        await _thread.StopAsync();
        Assert.Equal(_pool.CapacityBytes, _pool.FreeBytes);
        _pool.Dispose();
        Guest.Dispose();
        File.Delete(_imagePath ?? SocketPath);
        Directory.Delete(_directory, recursive: true);
    }

    protected static byte[] Noise(int length)
    {
        byte[] bytes = new byte[length];
        new Random(length).NextBytes(bytes);
        return bytes;
    }

    /// <summary>Starts a server, and connects the guest.</summary>
    protected T Serve<T>(T target, ulong generation = 1) where T : IBlockTarget
    {
        var listener = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        listener.Bind(new UnixDomainSocketEndPoint(SocketPath));
        listener.Listen();
        var export = new VhostUserExport(target, _pool, "disk", Warnings.Enqueue)
        {
            Generation = generation, MayReadDirectly = true,
        };
        _server = new VhostUserServer(listener, Loop, export, TimeProvider.System);
        _ = Guest.Connect(SocketPath);
        Guest.Start();
        return target;
    }

    /// <summary>Serves a real file, and returns its path.</summary>
    protected async Task<string> ServeImageAsync(string directory)
    {
        _imagePath = Path.Combine(directory, Path.GetFileName(_directory) + ".img");
        await File.WriteAllBytesAsync(_imagePath, Noise(DiskBytes), TestContext.Current.CancellationToken);
        var image = BlockImage.Open(_imagePath, readOnly: false, DirectMode.Auto, isShared: true);
        BlockLimits limits = ImageTarget.LimitsOf(image, 0, VhostUserServer.TargetRequests);
        _image = Serve(await Loop.InvokeAsync(() => ImageTarget.Create(image, limits, Loop)));
        return _imagePath;
    }

    protected async Task StopAsync()
    {
        await (_server?.DisposeAsync() ?? default);
        _server = null;
    }

    protected Task UntilHeldAsync(ModelTarget target, int count) => Wait.UntilAsync(
        () => Loop.InvokeAsync(() => target.InFlightCount == count), () => $"{count} requests are not held");

    protected void Write(int head, ulong sector, byte value)
    {
        Guest.Memory.Slice(Data + head * 512, 512).Fill(value);
        Ring.Prepare(head, Out, sector, (Data + head * 512, 512));
        Ring.Offer(head);
    }
}
