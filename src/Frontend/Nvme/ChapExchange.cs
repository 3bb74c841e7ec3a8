using System.Security.Cryptography;
using System.Text;

namespace Ublk.Frontend.Nvme;

/// <summary>
/// One run of DH-HMAC-CHAP in which the host proves its key, with SHA-256 and without a Diffie-Hellman group.
/// The host sends Negotiate, fetches Challenge, sends Reply, and fetches Success1 or Failure1. Each message
/// begins with its family, its kind, two reserved bytes and the transaction's number.
/// </summary>
internal sealed class ChapExchange(byte[] key, NvmeConnect connect)
{
    private const byte Common = 0, Chap = 1;
    private const byte Negotiate = 0, Challenge = 1, Reply = 2, Success = 3, Failure = 0xf1;
    private const byte Sha256 = 1, NullGroup = 0;
    private const byte HashBytes = SHA256.HashSizeInBytes;
    private const int DescriptorBytes = 64, MaxChoices = 30;

    private readonly byte[] _challenge = RandomNumberGenerator.GetBytes(HashBytes);

    // It must not be zero.
    private readonly byte[] _sequence = [1, .. RandomNumberGenerator.GetBytes(3)];
    private byte[]? _transaction;

    /// <summary>What the host is to fetch next.</summary>
    public byte[] Answer { get; private set; } = [];

    public bool IsProven => Answer is [Chap, Success, ..];

    /// <summary>Why it has failed; null if it has not.</summary>
    public string? Problem { get; private set; }

    public void Accept(ReadOnlySpan<byte> message)
    {
        if (Answer is [] && message is [Common, Negotiate, _, _, _, _, _, _, ..])
        {
            AcceptNegotiation(message);
        }
        else if (Answer is [Chap, Challenge, ..] && message is [Chap, Reply, ..] &&
            message.Length >= 16 + HashBytes)
        {
            AcceptReply(message);
        }
        else
        {
            Fail("it has sent an unexpected authentication message");
        }
    }

    private static bool OffersOurMethod(ReadOnlySpan<byte> descriptors, int count)
    {
        for (; count > 0 && descriptors.Length >= DescriptorBytes; count--)
        {
            if (descriptors is [Chap, _, <= MaxChoices and var hashes, <= MaxChoices and var groups, ..] &&
                descriptors.Slice(4, hashes).Contains(Sha256) &&
                descriptors.Slice(4 + MaxChoices, groups).Contains(NullGroup))
            {
                return true;
            }

            descriptors = descriptors[DescriptorBytes..];
        }

        return false;
    }

    private void AcceptNegotiation(ReadOnlySpan<byte> message)
    {
        _transaction = message[4..6].ToArray();
        bool wantsTls = message[6] != 0;
        if (wantsTls || !OffersOurMethod(message[8..], count: message[7]))
        {
            Fail("it does not offer DH-HMAC-CHAP with SHA-256, the null group and no TLS");
            return;
        }

        Answer =
        [
            Chap, Challenge, 0, 0, .. _transaction, HashBytes, 0, Sha256, NullGroup, 0, 0,
            .. _sequence, .. _challenge,
        ];
    }

    private void AcceptReply(ReadOnlySpan<byte> message)
    {
        byte[] signed =
        [
            .. _challenge, .. _sequence, .. _transaction!,
            .. Encoding.ASCII.GetBytes($"\0HostHost{connect.Host}\0{connect.Subsystem}"),
        ];
        byte[] expected = HMACSHA256.HashData(key, signed);
        if (!CryptographicOperations.FixedTimeEquals(expected, message.Slice(16, HashBytes)))
        {
            Fail("its secret is wrong");
        }
        else if (message[8] != 0)
        {
            Fail("it wants this node to authenticate too; connect without --dhchap-ctrl-secret");
        }
        else
        {
            Answer = [Chap, Success, 0, 0, .. _transaction, HashBytes, .. new byte[9]];
        }
    }

    private void Fail(string problem)
    {
        const byte AuthenticationFailed = 1;
        Problem ??= problem;
        Answer = [Common, Failure, 0, 0, .. _transaction ?? [0, 0], 1, AuthenticationFailed];
    }
}
