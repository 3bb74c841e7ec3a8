using Ublk.Tests.Unit.Wire.Transport;
using Ublk.Wire.Security;
using Xunit;

namespace Ublk.Tests.Unit.Wire.Security;

/// <summary>The keys and the bytes of records between nodes.</summary>
public sealed class RecordCipherTests
{
    private static readonly byte[] s_clientShare = [.. Enumerable.Range(0, 32).Select(i => (byte)i)];
    private static readonly byte[] s_serverShare = [.. Enumerable.Range(32, 32).Select(i => (byte)i)];

    // RFC 8448, section 3: the server's keys for application data.
    [Theory]
    [InlineData("key", "9f02283b6c9c07efc26bb9f2ac92e356")]
    [InlineData("iv", "cf782b88dd83549aadf1e984")]
    public void KeysAreExpandedAsInTls(string label, string expected)
    {
        byte[] output = new byte[expected.Length / 2];
        RecordKeys.Expand(
            Convert.FromHexString("a11af9f05531f856ad47116b45a950328204b4f44bfb6b3a4b4f1f3fcb631643"),
            System.Text.Encoding.ASCII.GetBytes(label), output);
        Assert.Equal(expected, Convert.ToHexStringLower(output));
    }

    // Computed with Python's hmac and cryptography. They change only with the name of the protocol.
    [Fact]
    public void RecordsHaveTheKnownBytes()
    {
        using RecordKeys client = RecordKeys.Derive(s_clientShare, s_serverShare, isServer: false);
        using RecordKeys server = RecordKeys.Derive(s_serverShare, s_clientShare, isServer: true);
        Assert.Equal("qublk-records/1", RecordKeys.Protocol.ToString());
        Assert.Equal("17030300156456a7cf74fdf4fb616ac4bb727cdddab66732f189", Hex(client, "qublk"u8));
        Assert.Equal("1703030010f104fa4e0bd76d998695f6410fd3ef04", Hex(client, []));
        Assert.Equal("1703030015e5be8c52a2ac3d8936334b4bcc3080981ec0541b7e", Hex(server, "qublk"u8));

        // The last record of the first key, and the first of the second.
        byte[] record = new byte[RecordCipher.OverheadBytes];
        for (int number = 2; number < (1 << 20) - 1; number++)
        {
            _ = client.Sending.Seal([], record);
        }

        Assert.Equal("1703030015ec306cac8c6a00e2353f7eb23b649b9ccad04490b0", Hex(client, "qublk"u8));
        Assert.Equal("17030300155f85e3c932608f69d3d8d1eb945633b447e0623717", Hex(client, "qublk"u8));
    }

    [Fact]
    public void BothSidesRenewTheKeyAtTheSameRecord()
    {
        using RecordCipher sending = new(s_clientShare, 3), receiving = new(s_clientShare, 3);
        var seen = new HashSet<string>(StringComparer.Ordinal);
        byte[] plain = new byte[10];
        for (int i = 0; i < 20; i++)
        {
            byte[] record = Records.Seal(sending, Pattern.Bytes(10));
            Assert.True(seen.Add(Convert.ToHexString(record)), $"record {i} repeats a key and its nonce");
            receiving.Open(new(record), plain);
            Assert.Equal(Pattern.Bytes(10), plain);
        }
    }

    [Fact]
    public void ARecordIsNotTakenBackByItsSender()
    {
        using RecordKeys client = RecordKeys.Derive(s_clientShare, s_clientShare, isServer: false);
        byte[] record = Records.Seal(client.Sending, "qublk"u8);
        Assert.Throws<IOException>(() => client.Receiving.Open(new(record), new byte[5]));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void WipedKeysEncryptNothing(int records)
    {
        var cipher = new RecordCipher(s_clientShare, recordsPerKey: 1);
        for (int i = 0; i < records; i++)
        {
            _ = Records.Seal(cipher, "qublk"u8);
        }

        cipher.Dispose();
        Assert.Throws<ObjectDisposedException>(() => Records.Seal(cipher, "qublk"u8));
    }

    private static string Hex(RecordKeys keys, ReadOnlySpan<byte> plain) =>
        Convert.ToHexStringLower(Records.Seal(keys.Sending, plain));
}
