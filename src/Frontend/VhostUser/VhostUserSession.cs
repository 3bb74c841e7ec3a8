using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Frontend.VhostUser;

/// <summary>Carries out the messages of one front-end. Has no socket. Used on the loop's thread.</summary>
internal sealed class VhostUserSession(Loop loop, VhostUserExport export) : IDisposable
{
    private const uint ConfigChange = 2, LogsUsedRing = 1;
    private const ulong QueueMask = 0xFF, Refused = 1;
    private const int RegionBytes = 32, ConfigHeadBytes = 12;

    // Cloud Hypervisor asks for the configuration at the offset that it has in virtio-mmio.
    private const int MmioConfigOffset = 0x100;

    private InflightRegion? _inflight;
    private FileHandle? _backChannel;
    private long _toldBytes;
    private bool _wasBusy;

    public VirtioBlkDevice Device { get; } = new(loop, export);

    /// <summary>Completes when a message may be handled: some take away what requests use.</summary>
    public Task PrepareAsync(VhostUserMessage message)
    {
        if (message.Request
            is VhostUserRequest.SetMemTable or VhostUserRequest.RemMemReg or VhostUserRequest.GetVringBase)
        {
            return Device.PauseAsync();
        }

        // Cloud Hypervisor pauses a guest with this alone, and may then save its memory.
        if (message.Request == VhostUserRequest.SetVringEnable && message.UInt32(4) == 0)
        {
            return Device.PauseAsync();
        }

        return Task.CompletedTask;
    }

    /// <summary>Returns the reply, if one is due.</summary>
    /// <exception cref="IOException">The message is not valid; the connection has to end.</exception>
    public VhostUserMessage? Handle(VhostUserMessage message)
    {
        _wasBusy = true;
        VhostUserMessage? reply = Answer(message);
        if (reply is null)
        {
            Apply(message);
        }

        Device.Resume();
        return reply ?? (message.WantsAcknowledgement ? message.Reply(0) : null);
    }

    /// <summary>
    /// Tells the front-end to ask for the size, unless it has seen it. QEMU does not ask after it has
    /// reconnected, and some releases get confused if they are told in the middle of their own messages.
    /// </summary>
    public void Tick()
    {
        if (!_wasBusy && Device.HasStartedQueue && _backChannel is not null &&
            _toldBytes != export.Target.SizeBytes)
        {
            _toldBytes = export.Target.SizeBytes;
            using var notice =
                new VhostUserMessage((VhostUserRequest)ConfigChange, VhostUserMessage.Version, [], []);
            _ = notice.TrySend(_backChannel);
        }

        _wasBusy = false;
        Device.Tick();
    }

    /// <summary>Call this after <see cref="VirtioBlkDevice.CloseAsync"/>.</summary>
    public void Dispose()
    {
        Device.Dispose();
        _inflight?.Dispose();
        _backChannel?.Dispose();
    }

    private static MemoryRegion RegionAt(VhostUserMessage message, int offset) => new(
        message.UInt64(offset), message.UInt64(offset + 8), message.UInt64(offset + 16),
        message.UInt64(offset + 24));

    private static FileHandle? EventOf(VhostUserMessage message)
    {
        FileHandle? file = message.FileCount > 0 ? message.TakeFile() : null;
        if (file is not null && !PassedFiles.TryUseAsEvent(file))
        {
            file.Dispose();
            throw new VhostUserException($"the file of its message {message.Request} is no eventfd");
        }

        return file;
    }

    // The messages that have a reply of their own.
    private VhostUserMessage? Answer(VhostUserMessage message) => message.Request switch
    {
        VhostUserRequest.GetFeatures => message.Reply((ulong)VirtioBlkConfig.FeaturesOf(Device.Limits)),
        VhostUserRequest.GetProtocolFeatures => message.Reply((ulong)ProtocolFeatures.All),
        VhostUserRequest.GetQueueNum => message.Reply(VirtioBlkConfig.MaxQueues),
        VhostUserRequest.GetMaxMemSlots => message.Reply(GuestMemory.MaxRegions),
        VhostUserRequest.GetInflightFd => InflightRegion.Create(message, export.Generation),
        VhostUserRequest.GetConfig => GetConfig(message),
        VhostUserRequest.SetConfig when message.WantsAcknowledgement => message.Reply(Refused),
        VhostUserRequest.GetVringBase => StopQueue(message),
        VhostUserRequest.SetLogBase => SetLog(message),
        _ => null,
    };

    private void Apply(VhostUserMessage message)
    {
        switch (message.Request)
        {
            case VhostUserRequest.SetOwner or VhostUserRequest.ResetOwner or VhostUserRequest.SetLogFd or
                VhostUserRequest.SetProtocolFeatures or VhostUserRequest.SetConfig:
                break;
            case VhostUserRequest.SetFeatures:
                Device.Features = (VirtioFeatures)message.UInt64(0);
                Device.Memory.IsLogged = Device.Has(VirtioFeatures.LogAll);
                break;
            case VhostUserRequest.SetMemTable or VhostUserRequest.AddMemReg or VhostUserRequest.RemMemReg:
                ChangeMemory(message);
                break;
            case VhostUserRequest.SetInflightFd:
                SetInflight(message);
                break;
            case VhostUserRequest.SetBackendReqFd:
                FileHandle channel = message.TakeFile();
                _backChannel?.Dispose();
                _backChannel = channel;
                break;
            case VhostUserRequest.SetVringKick or VhostUserRequest.SetVringCall or
                VhostUserRequest.SetVringErr:
                SetEvent(message, Device.Queue((uint)(message.UInt64(0) & QueueMask)));
                break;
            case VhostUserRequest.SetVringNum or VhostUserRequest.SetVringAddr or
                VhostUserRequest.SetVringBase or VhostUserRequest.SetVringEnable:
                Configure(message, Device.Queue(message.UInt32(0)), message.UInt32(4));
                break;
            default:
                throw new VhostUserException($"its message {message.Request} is not supported");
        }
    }

    private static void Configure(VhostUserMessage message, Virtqueue queue, uint value)
    {
        switch (message.Request)
        {
            case VhostUserRequest.SetVringNum:
                queue.SetSize(value);
                break;
            case VhostUserRequest.SetVringBase:
                queue.SetBase((ushort)value);
                break;
            case VhostUserRequest.SetVringAddr:
                queue.Addresses = new RingAddresses(message.UInt64(8), message.UInt64(16), message.UInt64(24),
                    (value & LogsUsedRing) != 0 ? message.UInt64(32) : null);
                queue.Map();
                break;
            default:
                queue.IsEnabled = value != 0;
                break;
        }
    }

    private void SetEvent(VhostUserMessage message, Virtqueue queue)
    {
        FileHandle? file = EventOf(message);
        switch (message.Request)
        {
            case VhostUserRequest.SetVringKick:
                Device.Start(
                    queue, file ?? throw new VhostUserException("a queue has no eventfd to kick"), _inflight);
                break;
            case VhostUserRequest.SetVringCall:
                queue.Call?.Dispose();
                queue.Call = file;
                queue.Interrupt(); // An answer may have come before this file.
                break;
            default:
                queue.Error?.Dispose();
                queue.Error = file;
                break;
        }
    }

    private void ChangeMemory(VhostUserMessage message)
    {
        try
        {
            if (message.Request == VhostUserRequest.RemMemReg)
            {
                Device.Memory.Remove(RegionAt(message, 8));
                return;
            }

            uint count = 1;
            if (message.Request == VhostUserRequest.SetMemTable)
            {
                count = message.UInt32(0);
                Device.Memory.Clear();
            }

            for (int i = 0; i < count; i++)
            {
                MemoryRegion region = RegionAt(message, 8 + i * RegionBytes);
                Device.Memory.Add(region, message.MapFile(region.OffsetBytes, region.LengthBytes));
            }
        }
        finally
        {
            Device.MapQueues();
        }
    }

    private void SetInflight(VhostUserMessage message)
    {
        InflightRegion region = Device.HasStartedQueue
            ? throw new VhostUserException("it replaces the region for requests in flight while a queue runs")
            : new InflightRegion(message);
        _inflight?.Dispose();
        _inflight = region;
        Device.IsOutdated = region.Generation != export.Generation;
        if (Device.IsOutdated)
        {
            Device.Warn("its guest has used the volume before it was detached or written elsewhere, " +
                "and gets only errors; restart the guest");
        }
    }

    private VhostUserMessage GetConfig(VhostUserMessage message)
    {
        byte[] config = VirtioBlkConfig.Of(Device.Limits, _toldBytes = export.Target.SizeBytes);
        (long offset, long length, _) = (message.UInt32(0), message.UInt32(4), message.UInt32(8));
        offset = offset == MmioConfigOffset ? 0 : offset;
        return message.Reply(offset + length <= config.Length
            ? [.. message.Payload[..ConfigHeadBytes], .. config.AsSpan((int)offset, (int)length)] : []);
    }

    private VhostUserMessage StopQueue(VhostUserMessage message)
    {
        Virtqueue queue = Device.Queue(message.UInt32(0));
        Device.Stop(queue);
        if (!Device.HasStartedQueue)
        {
            Device.Memory.SetLog(null); // The next start brings another.
        }

        return message.Reply((ulong)queue.NextAvailable << 32 | message.UInt32(0));
    }

    private VhostUserMessage SetLog(VhostUserMessage message)
    {
        (ulong length, ulong offset) = (message.UInt64(0), message.UInt64(8));
        if (length != 0 && offset % sizeof(uint) != 0)
        {
            throw new VhostUserException("its log is not aligned");
        }

        Device.Memory.SetLog(length == 0 ? null : message.MapFile(offset, length), offset, length);
        return message.Reply(message.Payload); // QEMU takes any reply, and rust-vmm only this one.
    }
}
