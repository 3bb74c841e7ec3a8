using System.Net.Sockets;
using System.Runtime.InteropServices;
using Ublk.Uring.Native;

namespace Ublk.Testing.VhostUser;

/// <summary>
/// A hypervisor's side of vhost-user, with the memory of its guest. It outlives its connections, as QEMU
/// does. Its numbers are those of the specification, and none is taken from the product.
/// </summary>
public sealed class TestFrontend : IDisposable
{
    /// <summary>The guest's memory is this part of a file, between two pages that are not.</summary>
    public const int FileOffset = 4096, MemoryBytes = 8 << 20;

    /// <summary>The guest's first address, and the front-end's.</summary>
    public const ulong GuestBase = 1 << 20, UserBase = 0x7f00_0000_0000;

    /// <summary>Feature bits.</summary>
    public const ulong Flush = 1 << 9, LogAll = 1 << 26, EventIndex = 1 << 29;

    private readonly MemoryMapping _mapping;
    private Socket? _socket;
    private byte[] _inflightPayload = [];

    /// <summary>Makes the guest's memory, with the rings at its start.</summary>
    public TestFrontend(int queues = 1)
    {
        _mapping = MemoryMapping.Open(File, 0, MemoryBytes + 2 * FileOffset, writable: true);
        Rings = [.. Enumerable.Range(0, queues).Select(index => new TestRing(this, index))];
    }

    /// <summary>The file with the guest's memory.</summary>
    public FileHandle File { get; } = PassedFiles.CreateMemory("guest", MemoryBytes + 2 * FileOffset);

    /// <summary>The back-end's region for requests in flight, from the first start on.</summary>
    public FileHandle? Inflight { get; private set; }

    /// <summary>The guest's queues.</summary>
    public IReadOnlyList<TestRing> Rings { get; }

    /// <summary>The features that the guest does not take.</summary>
    public ulong Declined { get; set; } = LogAll;

    /// <summary>The features that were offered last.</summary>
    public ulong Offered { get; private set; }

    /// <summary>Runs after each message, for a back-end without a thread.</summary>
    public Action? OnSent { get; set; }

    /// <summary>The guest's memory.</summary>
    public Span<byte> Memory => _mapping.Bytes.Slice(FileOffset, MemoryBytes);

    /// <summary>Whether the pages around it are still zeros.</summary>
    public bool IsFenceWhole => !_mapping.Bytes[..FileOffset].ContainsAnyExcept((byte)0) &&
        !_mapping.Bytes[^FileOffset..].ContainsAnyExcept((byte)0);

    /// <summary>Numbers of 64 bits as a payload.</summary>
    public static byte[] Words(params ulong[] words) => MemoryMarshal.AsBytes(words.AsSpan()).ToArray();

    /// <summary>Connects, without a message.</summary>
    public Socket Connect(string path)
    {
        _socket?.Dispose();
        _socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        _socket.Connect(new UnixDomainSocketEndPoint(path));
        return _socket;
    }

    /// <summary>Closes the connection, as a killed hypervisor does.</summary>
    public void Disconnect() => _socket!.Dispose();

    /// <summary>Sets the device up, and starts its queues.</summary>
    public void Start()
    {
        Offered = BitConverter.ToUInt64(Ask(1, []));
        Tell(16, Ask(15, []));
        Tell(2, Words(Offered & ~Declined));
        Tell(5, Words(1, GuestBase, MemoryBytes, UserBase, FileOffset), File);
        if (Inflight is null)
        {
            List<FileHandle> files = [];
            _inflightPayload = Ask(31, Words(0, 0, (uint)Rings.Count | TestRing.Size << 16), files);
            Inflight = files.Single();
        }

        Tell(32, _inflightPayload, Inflight);
        foreach (TestRing ring in Rings)
        {
            ring.Start();
        }
    }

    /// <summary>Adds a page of memory, which follows the rest, and returns its file.</summary>
    public FileHandle Plug()
    {
        FileHandle module = PassedFiles.CreateMemory("module", 4096);
        Tell(37, Words(0, GuestBase + MemoryBytes, 4096, UserBase + MemoryBytes, 0), module);
        return module;
    }

    /// <summary>The size of the disk in bytes.</summary>
    public long AskSize() => BitConverter.ToInt64(Ask(24, [.. Words(60ul << 32), .. new byte[64]]), 12) * 512;

    /// <summary>Sends a message, and waits for its acknowledgement.</summary>
    public void Tell(uint request, byte[] payload, params FileHandle[] files)
    {
        Send(request, payload, files);
        _ = Receive();
    }

    /// <summary>Sends a message, and returns its reply.</summary>
    public byte[] Ask(uint request, byte[] payload, List<FileHandle>? files = null)
    {
        Send(request, payload);
        return Receive(files);
    }

    /// <summary>Sends a message that asks for a reply.</summary>
    public void Send(uint request, byte[] payload, params FileHandle[] files)
    {
        byte[] header = MemoryMarshal.AsBytes([request, 9u, (uint)payload.Length]).ToArray();
        _ = PassedFiles.Send(_socket!.SafeHandle, [.. header, .. payload], files);
        OnSent?.Invoke();
    }

    /// <summary>The payload of the next reply.</summary>
    /// <exception cref="EndOfStreamException">The back-end has closed the connection.</exception>
    public byte[] Receive(List<FileHandle>? files = null)
    {
        byte[] reply = new byte[1024];
        int length = _socket!.Poll(Wait.Limit, SelectMode.SelectRead)
            ? PassedFiles.Receive(_socket, reply, files ?? [])
            : throw new TimeoutException("no reply has come");
        return length > 0 ? reply[12..length] : throw new EndOfStreamException();
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        foreach (IDisposable? one in (IDisposable?[])[_socket, Inflight, _mapping, File, .. Rings])
        {
            one?.Dispose();
        }
    }
}
