using System.Net.Sockets;
using Ublk.Frontend.VhostUser;
using Ublk.Testing;
using Ublk.Testing.VhostUser;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Tests.Fuzz;

/// <summary>
/// A hostile guest and front-end, after an orderly start: only valid requests reach the disk, nothing beside
/// the guest's memory is written, and no memory leaks. An input is a list of steps. Each has a kind, a number
/// of 16 bits, a length and bytes, and changes the guest's memory or sends a message.
/// </summary>
internal sealed class VhostUserTarget : IFuzzTarget, IDisposable
{
    private const byte Poke = 0, Message = 1, MessageWithFile = 2, Kinds = 3;

    private static readonly BlockLimits s_limits = new()
    {
        MaxDiscardBytes = 64 << 10, MaxWriteZeroesBytes = 64 << 10, HasVolatileCache = true,
    };

    private readonly Loop _loop = new(new LoopOptions(), TimeProvider.System);
    private readonly PayloadPool _pool = new(2 << 20, table: null);
    private readonly ModelTarget _disk = new(4 << 20, s_limits);
    private readonly string _address = $"\0qublk-fuzz-{Environment.ProcessId}";
    private readonly Socket _listener = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);

    public VhostUserTarget()
    {
        _listener.Bind(new UnixDomainSocketEndPoint(_address));
        _listener.Listen();
    }

    public void Run(byte[] input)
    {
        using var guest = new TestFrontend();
        using var session = new VhostUserSession(_loop, new VhostUserExport(_disk, _pool, "disk", _ => { }));
        _ = guest.Connect(_address);
        using Socket socket = _listener.Accept();
        guest.OnSent = () =>
        {
#pragma warning disable VSTHRD002 // The message has arrived, and the fuzzer's thread is the loop's.
            using VhostUserMessage message =
                VhostUserMessage.ReceiveAsync(socket, default).GetAwaiter().GetResult()!;
#pragma warning restore VSTHRD002
            Finish(session.PrepareAsync(message));
            using VhostUserMessage reply = session.Handle(message)!;
            _ = reply.TrySend(socket.SafeHandle);
        };
        guest.Start();
        bool isFenced = true;
        try
        {
            for (int at = 0; at + 4 <= input.Length; at += 4 + input[at + 3])
            {
                (int kind, ushort number) = (input[at] % Kinds, BitConverter.ToUInt16(input, at + 1));
                byte[] bytes = input[(at + 4)..Math.Min(at + 4 + input[at + 3], input.Length)];
                isFenced &= kind != MessageWithFile;
                Step(guest, kind, number, bytes);
            }
        }
        catch (IOException)
        {
            // The server would close the connection.
        }

        Finish(session.Device.CloseAsync());
        FuzzFailure.Unless(!isFenced || guest.IsFenceWhole, "memory beside the guest's was written");
        FuzzFailure.Unless(_pool.FreeBytes == _pool.CapacityBytes, "payload memory was not returned");
    }

    public IEnumerable<(string Name, byte[] Bytes)> Seeds()
    {
        const ulong Guest = TestFrontend.GuestBase, User = TestFrontend.UserBase;
        byte[] offer = Of(Poke, TestRing.Available, 1 << 16);
        static byte[] Request(ulong type, ulong length, ulong flags) =>
        [
            .. Of(Poke, 0x8000, type, 8, 8, 8),
            .. Of(Poke, 0, Guest + 0x8000, 16 | 1ul << 32 | 1ul << 48, Guest + 0x8010,
                length | flags << 32 | 2ul << 48, Guest + 0x7000, 1 | 2ul << 32),
        ];
        yield return ("read", [.. Request(0, 4096, 3), .. offer]);
        yield return ("long write", [.. Request(1, 3 << 20, 1), .. offer]);
        yield return ("discard", [.. Request(11, 16, 1), .. offer]);
        yield return ("indirect", [
            .. Request(4, 0, 1), .. Of(Poke, 48, Guest, 48 | 4ul << 32),
            .. Of(Poke, TestRing.Available, 1 << 16 | 3ul << 32)]);
        yield return ("migration", [
            .. Of(MessageWithFile, 6, 4096, 0), .. Of(Message, 2, ulong.MaxValue), .. Request(0, 512, 3),
            .. offer, .. Of(Message, 11, 0), .. Of(Message, 24, 60ul << 32, 0)]);
        yield return ("memory", [
            .. Of(Message, 38, 0, Guest, TestFrontend.MemoryBytes, User, 0), .. offer,
            .. Of(MessageWithFile, 37, 0, Guest, 1 << 16, User, TestFrontend.FileOffset),
            .. Of(Message, 9, 0, User, User + 0x3000, User + 0x1000, 0)]);
    }

    public void Dispose()
    {
        _listener.Dispose();
        _loop.Dispose();
        _pool.Dispose();
    }

    private static byte[] Of(byte kind, ushort number, params ulong[] words) =>
        [kind, .. BitConverter.GetBytes(number), (byte)(8 * words.Length), .. TestFrontend.Words(words)];

    private void Step(TestFrontend guest, int kind, ushort number, byte[] bytes)
    {
        if (kind == Poke)
        {
            bytes.CopyTo(guest.Memory[number..]);
        }
        else
        {
            List<Uring.Native.FileHandle> files = [];
            guest.Send(number, bytes, kind == MessageWithFile ? [guest.File] : []);
            _ = guest.Receive(files);
            files.ForEach(file => file.Dispose());
        }

        guest.Rings[0].Kick();
        _ = _loop.Drain();
    }

    private void Finish(Task task)
    {
        while (!task.IsCompleted)
        {
            _ = _loop.Drain();
        }
    }
}
