using System.Text;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>A decoded protobuf message, read by field numbers.</summary>
internal sealed class ProtobufMessage
{
    private readonly List<(int Field, byte[] Bytes)> _fields = [];

    public ProtobufMessage(byte[] bytes)
    {
        using var reader = new BinaryReader(new MemoryStream(bytes));
        while (reader.BaseStream.Position < bytes.Length)
        {
            int tag = reader.Read7BitEncodedInt();
            _fields.Add((tag >> 3, (tag & 7) switch
            {
                0 => BitConverter.GetBytes(reader.Read7BitEncodedInt64()),
                1 => reader.ReadBytes(8),
                2 => reader.ReadBytes(reader.Read7BitEncodedInt()),
                5 => reader.ReadBytes(4),
                _ => throw new InvalidDataException($"wire type of tag {tag}"),
            }));
        }
    }

    public byte[] Bytes(int field) => _fields.LastOrDefault(one => one.Field == field).Bytes ?? [];

    public string Text(int field) => Encoding.UTF8.GetString(Bytes(field));

    public long[] Numbers(int field) =>
        [.. Bytes(field).Chunk(8).Select(eight => BitConverter.ToInt64(eight))];

    public long Number(int field) => Numbers(field).SingleOrDefault();

    public double Real(int field) => BitConverter.Int64BitsToDouble(Number(field));

    public ProtobufMessage One(int field) => new(Bytes(field));

    public IEnumerable<ProtobufMessage> All(int field) =>
        _fields.Where(one => one.Field == field).Select(one => new ProtobufMessage(one.Bytes));

    /// <summary>OTLP's attributes; those that are no strings are empty.</summary>
    public Dictionary<string, string> Attributes(int field) =>
        All(field).ToDictionary(pair => pair.Text(1), pair => pair.One(2).Text(1), StringComparer.Ordinal);
}
