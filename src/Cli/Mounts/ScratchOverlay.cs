using System.Buffers;
using System.Buffers.Binary;
using System.Security.Cryptography;
using Ublk.Common;
using Ublk.Replication.Snapshots;

namespace Ublk.Cli.Mounts;

/// <summary>
/// Takes the writes to a frozen image, in a file without a name that ends with this process. Thread-safe.
/// </summary>
internal sealed class ScratchOverlay : IDisposable
{
    /// <summary>The unit of requests, because a filesystem may use less than the image's blocks.</summary>
    public const int SectorBytes = 512;

    private readonly IFrozenImage _image;
    private readonly FileStream _file;

    // A journal holds parts of files, which may be encrypted everywhere else. The key is never stored.
    private readonly Aes _cipher = Aes.Create();

    // Where each written sector of the image is in the file.
    private readonly Dictionary<long, long> _places = [];

    public ScratchOverlay(IFrozenImage image, string directory)
    {
        string path = Path.Join(directory, $"qublk-overlay-{HexIds.NextText()}");
        _image = image;
        _file = new FileStream(path, new FileStreamOptions
        {
            Mode = FileMode.CreateNew, Access = FileAccess.ReadWrite, BufferSize = 0,
            UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite,
        });
        File.Delete(path);
    }

    /// <summary>Is told why a request has failed.</summary>
    public Action<Exception> OnFailure { get; init; } = _ => { };

    /// <param name="bytes">Whole sectors.</param>
    public void Write(long offsetBytes, ReadOnlySpan<byte> bytes)
    {
        Span<byte> hidden = stackalloc byte[SectorBytes];
        lock (_places)
        {
            for (int at = 0; at < bytes.Length; at += SectorBytes)
            {
                long place = _places.GetValueOrDefault(offsetBytes + at, (long)_places.Count * SectorBytes);
                _ = _cipher.EncryptCbc(bytes.Slice(at, SectorBytes), IvOf(place), hidden, PaddingMode.None);
                RandomAccess.Write(_file.SafeFileHandle, hidden, place);
                _places[offsetBytes + at] = place;
            }
        }
    }

    /// <param name="buffer">Whole sectors.</param>
    public async Task ReadAsync(long offsetBytes, Memory<byte> buffer, CancellationToken ended)
    {
        int before = (int)(offsetBytes % _image.BlockBytes);
        int length = (before + buffer.Length + _image.BlockBytes - 1) & -_image.BlockBytes;
        using IMemoryOwner<byte> blocks = MemoryPool<byte>.Shared.Rent(length);
        await _image.ReadAsync(offsetBytes - before, blocks.Memory[..length], ended);
        blocks.Memory.Slice(before, buffer.Length).CopyTo(buffer);
        CopyWritten(offsetBytes, buffer.Span);
    }

    public void Dispose()
    {
        _file.Dispose();
        _cipher.Dispose();
    }

    private static byte[] IvOf(long place)
    {
        byte[] iv = new byte[16];
        BinaryPrimitives.WriteInt64LittleEndian(iv, place);
        return iv;
    }

    private void CopyWritten(long offsetBytes, Span<byte> buffer)
    {
        Span<byte> hidden = stackalloc byte[SectorBytes];
        lock (_places)
        {
            for (int at = 0; at < buffer.Length; at += SectorBytes)
            {
                if (!_places.TryGetValue(offsetBytes + at, out long place))
                {
                    continue;
                }

                if (RandomAccess.Read(_file.SafeFileHandle, hidden, place) < SectorBytes)
                {
                    throw new IOException("the scratch file has lost a sector");
                }

                _ = _cipher.DecryptCbc(hidden, IvOf(place), buffer.Slice(at, SectorBytes), PaddingMode.None);
            }
        }
    }
}
