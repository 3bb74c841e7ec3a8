using System.Buffers;
using System.Buffers.Binary;
using System.Text;

namespace Ublk.Node.Monitoring.Otlp;

/// <summary>Writes a protobuf message. Source: protobuf.dev/programming-guides/encoding.</summary>
internal sealed class ProtobufWriter
{
    private const int Variable = 0;
    private const int EightBytes = 1;
    private const int WithLength = 2;

    private readonly ArrayBufferWriter<byte> _bytes = new();

    public ReadOnlySpan<byte> Bytes => _bytes.WrittenSpan;

    /// <summary>A field of type bool, an enum, or an integer of variable length.</summary>
    public ProtobufWriter Number(int field, int value) => Tag(field, Variable).Varint(value);

    public ProtobufWriter Fixed64(int field, long value) => Tag(field, EightBytes).Eight(value);

    public ProtobufWriter Real(int field, double value) =>
        Fixed64(field, BitConverter.DoubleToInt64Bits(value));

    /// <summary>A repeated field of type fixed64.</summary>
    public ProtobufWriter Packed(int field, IReadOnlyList<long> values) => values.Aggregate(
        Tag(field, WithLength).Varint(values.Count * sizeof(long)), (writer, value) => writer.Eight(value));

    public ProtobufWriter Text(int field, string value) => Counted(field, Encoding.UTF8.GetBytes(value));

    public ProtobufWriter Message(int field, ProtobufWriter message) => Counted(field, message.Bytes);

    private ProtobufWriter Counted(int field, ReadOnlySpan<byte> bytes)
    {
        Tag(field, WithLength).Varint(bytes.Length)._bytes.Write(bytes);
        return this;
    }

    private ProtobufWriter Tag(int field, int type) => Varint(field << 3 | type);

    private ProtobufWriter Eight(long value)
    {
        BinaryPrimitives.WriteInt64LittleEndian(_bytes.GetSpan(sizeof(long)), value);
        _bytes.Advance(sizeof(long));
        return this;
    }

    private ProtobufWriter Varint(int value)
    {
        for (; value >= 0x80; value >>= 7)
        {
            _bytes.Write([(byte)(value | 0x80)]);
        }

        _bytes.Write([(byte)value]);
        return this;
    }
}
