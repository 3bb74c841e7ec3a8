using System.Buffers;
using System.IO.Pipelines;
using Ublk.Testing;
using Ublk.Wire.Security;
using Xunit;

namespace Ublk.Tests.Unit.Wire.Security;

/// <summary>Whatever happens to the records, the reader shows only what was sent, in its order.</summary>
public sealed class RecordReaderTests : IDisposable
{
    private readonly Records _records = new();

    public void Dispose() => _records.Dispose();

    [Fact]
    public void RecordsOfEverySizeArrive()
    {
        int[] edges = [4096, RecordSealer.MinCutBytes, 32 << 10, RecordCipher.MaxPlainBytes - 1];
        IEnumerable<int> lengths = edges.SelectMany(edge => Enumerable.Range(edge - 1, 3));
        foreach (int length in Enumerable.Range(1, 300).Concat(lengths))
        {
            byte[] stream = Records.Join(Records.Of(length, length));
            Assert.Equal((2L * length, true), _records.Read(stream, 1 << 20));
            Assert.Equal((2L * length, true), _records.Read(stream, length, new Random(length)));
        }
    }

    [Fact]
    public void TheStreamMayBeSplitAtEveryByte()
    {
        byte[] stream = Records.Join(Records.Of(1, 40, 16, 100, 7));
        for (int piece = 1; piece <= stream.Length; piece++)
        {
            Assert.Equal((164L, true), _records.Read(stream, piece));
            Assert.Equal((164L, true), _records.Read(stream, piece, new Random(piece)));
        }
    }

    [Fact]
    public void EveryChangedBitEndsTheStreamBeforeItsRecord()
    {
        const int RecordBytes = 10 + RecordCipher.OverheadBytes;
        byte[] stream = Records.Join(Records.Of(10, 10, 10, 10));
        for (int bit = 0; bit < 8 * stream.Length; bit++)
        {
            byte[] changed = [.. stream];
            changed[bit / 8] ^= (byte)(1 << bit % 8);
            Assert.Equal((bit / 8 / RecordBytes * 10L, false), _records.Read(changed, 1));
        }
    }

    [Fact]
    public void AStreamThatIsCutAnywhereFails()
    {
        byte[] stream = Records.Join(Records.Of(10, 10, 10, 10));
        for (int length = 1; length < stream.Length; length++)
        {
            long whole = length / (10 + RecordCipher.OverheadBytes) * 10;
            Assert.Equal((whole, false), _records.Read(stream[..length], 1));
        }
    }

    // Record 3 has the number 0 under the second key, and 5 is the closing one.
    [Theory]
    [InlineData("102345", 0)]
    [InlineData("013245", 2)]
    [InlineData("0012345", 1)]
    [InlineData("0120345", 3)]
    [InlineData("02345", 1)]
    [InlineData("345", 0)]
    [InlineData("01235", 4)]
    [InlineData("015", 2)]
    public void RecordsThatAreSwappedRepeatedOrLeftOutFail(string order, int good)
    {
        List<byte[]> records = Records.Of(10, 10, 10, 10, 10);
        byte[] stream = Records.Join(order.Select(digit => records[digit - '0']));
        Assert.Equal((10L * good, false), _records.Read(stream, 1));
    }

    [Fact]
    public void NothingAfterTheClosingRecordIsShown()
    {
        List<byte[]> records = Records.Of(10, 0, 10);
        Assert.Equal((10L, true), _records.Read(Records.Join(records), 1000));
    }

    [Fact]
    public async Task AWaitingReadCanBeCancelledAndLosesNothing()
    {
        byte[] secret = [.. Enumerable.Repeat((byte)1, RecordKeys.SecretBytes)];
        using RecordCipher sending = new(secret), receiving = new(secret);
        var pipe = new Pipe();
        var reader = new RecordReader(receiving, pipe.Reader);
        byte[] record = Records.Seal(sending, "qublk"u8);
        await pipe.Writer.WriteAsync(record.AsMemory(0, 9));
        Assert.False(reader.TryRead(out _));
        ValueTask<ReadResult> waiting = reader.ReadAsync();
        reader.CancelPendingRead();
        ReadResult read = await waiting;
        Assert.True(read.IsCanceled && read.Buffer.IsEmpty);
        reader.AdvanceTo(read.Buffer.End);
        await pipe.Writer.WriteAsync(record.AsMemory(9));
        Assert.True(reader.TryRead(out read));
        Assert.Equal("qublk"u8.ToArray(), read.Buffer.ToArray());
    }

    // Coverage cannot guide a fuzzer past a tag, so this one damages streams that are valid.
    [Fact]
    public void DamagedStreamsNeverShowAWrongByteOrEndInOrder()
    {
        for (int seed = 0; seed < Thoroughness.Of(2_000, 100_000); seed++)
        {
            var random = new Random(seed);
            int[] lengths = new int[random.Next(1, 9)];
            foreach (ref int length in lengths.AsSpan())
            {
                length = Math.Min(random.Next(1, 2 << random.Next(17)), RecordCipher.MaxPlainBytes);
            }

            byte[] stream = Records.Join(Records.Of(lengths));
            byte[] damaged = stream;
            for (int count = random.Next(4); count > 0; count--)
            {
                damaged = Damage(damaged, random);
            }

            int piece = 1 + damaged.Length / 200 + random.Next(1 << random.Next(17));
            (long bytes, bool isWhole) = _records.Read(damaged, piece, random);
            Assert.True(isWhole == damaged.AsSpan().StartsWith(stream), $"seed {seed}");
            Assert.True(!isWhole || bytes == lengths.Sum(), $"seed {seed}");
        }
    }

    private static byte[] Damage(byte[] stream, Random random)
    {
        int at = random.Next(stream.Length), end = random.Next(at, stream.Length);
        byte[] noise = new byte[random.Next(1, 30)];
        random.NextBytes(noise);
        return random.Next(6) switch
        {
            0 => stream[..(at + 1)],
            1 => [.. stream[..at], .. stream[end..]],
            2 => [.. stream[..end], .. stream[at..]],
            3 => [.. stream[..at], .. noise, .. stream[at..]],
            4 => [0x17, 3, 3, 0, (byte)random.Next(40), .. stream],
            _ => [.. stream[..at], noise[0], .. stream[(at + 1)..]],
        };
    }
}
