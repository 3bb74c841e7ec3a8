using System.Text;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Ublk.Frontend.Nvme;

/// <summary>The fields of a submission queue entry that this implementation uses.</summary>
internal readonly struct NvmeCommand(ReadOnlySpan<byte> entry)
{
    public const int Bytes = 64;

    private const byte FabricsOpcode = 0x7f;
    private const byte InlineDescriptor = 0x01;

    public byte Opcode { get; } = entry[0];

    public bool IsFused { get; } = (entry[1] & 3) != 0;

    public ushort Id { get; } = ReadUInt16LittleEndian(entry[2..]);

    public uint Namespace { get; } = ReadUInt32LittleEndian(entry[4..]);

    /// <summary>The length of its data, in either direction.</summary>
    public uint DataBytes { get; } = ReadUInt32LittleEndian(entry[32..]);

    /// <summary>Whether its data is all that follows it in its PDU.</summary>
    public bool IsInline { get; } = entry[39] == InlineDescriptor && ReadUInt64LittleEndian(entry[24..]) == 0;

    public uint Dword10 { get; } = ReadUInt32LittleEndian(entry[40..]);

    public uint Dword11 { get; } = ReadUInt32LittleEndian(entry[44..]);

    public uint Dword12 { get; } = ReadUInt32LittleEndian(entry[48..]);

    public uint Dword13 { get; } = ReadUInt32LittleEndian(entry[52..]);

    /// <summary>Null for an admin or I/O command.</summary>
    public FabricsCommand? Fabrics => Opcode == FabricsOpcode ? (FabricsCommand)(byte)Namespace : null;
}

internal enum FabricsCommand : byte
{
    SetProperty = 0,
    Connect = 1,
    GetProperty = 4,
    SendAuthentication = 5,
    ReceiveAuthentication = 6,
}

/// <summary>What a host asks for in the first command of a connection.</summary>
/// <param name="Subsystem">The NQN that it wants to reach.</param>
/// <param name="Host">The NQN that it claims to have.</param>
/// <param name="Queue">0 for the admin queue, which makes a new controller.</param>
public sealed record NvmeConnect(string Subsystem, string Host, ushort Queue)
{
    internal const int DataBytes = 1024;

    private const int NameBytes = 256;

    /// <summary>Its host identifier and its address, which tell two machines with one NQN apart.</summary>
    internal (Guid Id, string Address) Origin { get; private init; }

    /// <summary>The controller that an I/O queue is for.</summary>
    internal ushort Controller { get; private init; }

    internal int Depth { get; private init; }

    /// <summary>0 for no keep-alives.</summary>
    internal uint KeepAliveMs { get; private init; }

    internal static NvmeConnect Parse(in NvmeCommand command, ReadOnlySpan<byte> data, string address) =>
        new(NameAt(data[256..]), NameAt(data[512..]), (ushort)(command.Dword10 >> 16))
        {
            Origin = (new Guid(data[..16]), address),
            Controller = ReadUInt16LittleEndian(data[16..]),
            Depth = (ushort)command.Dword11 + 1,
            KeepAliveMs = command.Dword12,
        };

    // A name goes into the log, so it must be printable.
    private static string NameAt(ReadOnlySpan<byte> field)
    {
        int length = field[..NameBytes].IndexOfAnyExceptInRange((byte)'!', (byte)'~');
        return length >= 0 && field[length] == 0 ? Encoding.ASCII.GetString(field[..length]) : "(invalid)";
    }
}
