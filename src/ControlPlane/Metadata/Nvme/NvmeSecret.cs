using System.Buffers.Text;
using System.IO.Hashing;
using System.Security.Cryptography;
using System.Text;

namespace Ublk.ControlPlane.Metadata.Nvme;

/// <summary>
/// A secret as 'nvme gen-dhchap-key' prints it: "DHHC-1:HASH:BASE64:". The bytes are a key and its CRC-32,
/// and the hash binds that key to the host's name.
/// </summary>
internal static class NvmeSecret
{
    public const string Prefix = "DHHC-1";

    public const string Expected =
        $"one line that begins with '{Prefix}:', as 'nvme gen-dhchap-key' prints it";

    /// <summary>The key that a host proves, in Base64; null if the secret is malformed.</summary>
    public static string? KeyOf(string secret, string host)
    {
        if (secret.Trim().Split(':') is not [Prefix, var hash, var text, ""] || !Base64.IsValid(text) ||
            Convert.FromBase64String(text) is not { Length: 36 or 52 or 68 } bytes ||
            !Crc32.Hash(bytes[..^4]).AsSpan().SequenceEqual(bytes.AsSpan(^4)))
        {
            return null;
        }

        byte[] raw = bytes[..^4], salt = Encoding.ASCII.GetBytes($"{host}NVMe-over-Fabrics");
        byte[]? key = hash switch
        {
            "00" => raw,
            "01" => HMACSHA256.HashData(raw, salt),
            "02" => HMACSHA384.HashData(raw, salt),
            "03" => HMACSHA512.HashData(raw, salt),
            _ => null,
        };
        return key is null ? null : Convert.ToBase64String(key);
    }

    /// <summary>Tells keys apart without showing them; null for none.</summary>
    public static string? FingerprintOf(string? key) =>
        key is null ? null : Convert.ToHexStringLower(SHA256.HashData(Encoding.ASCII.GetBytes(key)))[..16];
}
