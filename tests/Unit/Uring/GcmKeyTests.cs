using System.Security.Cryptography;
using Ublk.Tests.Unit.Wire;
using Ublk.Tests.Unit.Wire.Transport;
using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Unit.Uring;

/// <summary>Our calls of OpenSSL give what those of .NET give.</summary>
public sealed class GcmKeyTests : IDisposable
{
    private static readonly byte[] s_key = Pattern.Bytes(16);

    private readonly byte[] _nonce = Pattern.Bytes(12), _associated = Pattern.Bytes(5);
    private readonly GcmKey _key = new(s_key);

    public static TheoryData<int> Lengths => [0, 1, 15, 16, 17, 511, 4096, 65519];

    public void Dispose() => _key.Dispose();

    [Theory]
    [MemberData(nameof(Lengths))]
    public void EncryptsElsewhereAndInPlace(int length)
    {
        byte[] output = new byte[length + GcmKey.TagBytes];
        _key.Encrypt(_nonce, _associated, Pattern.Bytes(length), output);
        Assert.Equal(Encrypted(length), output);
        _nonce[0]++;
        Pattern.Bytes(length).CopyTo(output, 0);
        _key.Encrypt(_nonce, _associated, output.AsSpan(0, length), output);
        Assert.Equal(Encrypted(length), output);
    }

    [Theory]
    [MemberData(nameof(Lengths))]
    public void DecryptsPiecesOfAnyLength(int length)
    {
        foreach (int piece in (int[])[1, 7, 16, 33, 1000, 32768, 65535])
        {
            byte[] plain = new byte[length];
            var input = Segments.Pieces(Encrypted(length), piece);
            Assert.True(_key.TryDecrypt(_nonce, _associated, input, plain));
            Assert.Equal(Pattern.Bytes(length), plain);
        }
    }

    [Theory]
    [InlineData(0)]
    [InlineData(40)]
    public void AnyChangedBitIsRefusedAndLeavesNoPlaintext(int length)
    {
        byte[] input = Encrypted(length), plain = new byte[length];
        foreach (byte[] part in (byte[][])[input, _nonce, _associated])
        {
            for (int bit = 0; bit < part.Length * 8; bit++)
            {
                Assert.True(_key.TryDecrypt(_nonce, _associated, Segments.Cut(input, 9, 9), plain));
                part[bit / 8] ^= (byte)(1 << bit % 8);
                Assert.False(_key.TryDecrypt(_nonce, _associated, Segments.Cut(input, 9, 9), plain));
                Assert.Equal(new byte[length], plain);
                part[bit / 8] ^= (byte)(1 << bit % 8);
            }
        }
    }

    [Fact]
    public void WrongLengthsAndADisposedKeyNeverReachOpenSsl()
    {
        byte[] tag = new byte[GcmKey.TagBytes];
        Assert.Throws<ArgumentOutOfRangeException>(() => new GcmKey(_nonce));
        Assert.Throws<ArgumentOutOfRangeException>(() => _key.Encrypt(_associated, [], [], tag));
        Assert.Throws<ArgumentOutOfRangeException>(() => _key.Encrypt(_nonce, [], [1], tag));
        Assert.Throws<ArgumentOutOfRangeException>(() => _key.TryDecrypt(_nonce, [], new(_nonce), []));
        _key.Dispose();
        Assert.Throws<ObjectDisposedException>(() => _key.Encrypt(_nonce, [], [], tag));
        Assert.Throws<ObjectDisposedException>(() => _key.TryDecrypt(_nonce, [], new(tag), []));
    }

    private byte[] Encrypted(int length)
    {
        using var aes = new AesGcm(s_key, GcmKey.TagBytes);
        byte[] text = new byte[length], tag = new byte[GcmKey.TagBytes];
        aes.Encrypt(_nonce, Pattern.Bytes(length), text, tag, _associated);
        return [.. text, .. tag];
    }
}
