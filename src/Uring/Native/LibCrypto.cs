using System.Runtime.InteropServices;
using System.Security.Cryptography;

namespace Ublk.Uring.Native;

/// <summary>The cipher functions of the OpenSSL that .NET has loaded. They are unchanged since 1.1.</summary>
internal static unsafe class LibCrypto
{
    /// <summary>EVP_CTRL_AEAD_GET_TAG and EVP_CTRL_AEAD_SET_TAG.</summary>
    public const int GetTag = 0x10, SetTag = 0x11;

    // .NET loads libssl, which brings its libcrypto. Since version 3, the name has only the major number.
    private static readonly nint s_library = NativeLibrary.Load(
        SafeEvpPKeyHandle.OpenSslVersion >> 28 is var major and > 1 ? $"libssl.so.{major}" : "libssl.so.1.1");

    public static readonly delegate* unmanaged<nint> Aes128Gcm =
        (delegate* unmanaged<nint>)Find("EVP_aes_128_gcm");

    public static readonly delegate* unmanaged<nint> NewContext =
        (delegate* unmanaged<nint>)Find("EVP_CIPHER_CTX_new");

    public static readonly delegate* unmanaged<nint, void> FreeContext =
        (delegate* unmanaged<nint, void>)Find("EVP_CIPHER_CTX_free");

    /// <summary>Takes the context, a cipher, an engine, a key, a nonce, and 1 to encrypt.</summary>
    public static readonly delegate* unmanaged<nint, nint, nint, byte*, byte*, int, int> Init =
        (delegate* unmanaged<nint, nint, nint, byte*, byte*, int, int>)Find("EVP_CipherInit_ex");

    /// <summary>Takes the context, the output and its length, the input and its length.</summary>
    public static readonly delegate* unmanaged<nint, byte*, int*, byte*, int, int> Update =
        (delegate* unmanaged<nint, byte*, int*, byte*, int, int>)Find("EVP_CipherUpdate");

    /// <summary>Takes the context, the output and its length.</summary>
    public static readonly delegate* unmanaged<nint, byte*, int*, int> Final =
        (delegate* unmanaged<nint, byte*, int*, int>)Find("EVP_CipherFinal_ex");

    /// <summary>Takes the context, a command, a length and a buffer.</summary>
    public static readonly delegate* unmanaged<nint, int, int, byte*, int> Control =
        (delegate* unmanaged<nint, int, int, byte*, int>)Find("EVP_CIPHER_CTX_ctrl");

    private static nint Find(string name) => NativeLibrary.GetExport(s_library, name);
}
