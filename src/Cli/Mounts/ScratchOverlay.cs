using Ublk.Common;
using Ublk.Replication.Snapshots;

namespace Ublk.Cli.Mounts;

/// <summary>
/// Takes the writes to a frozen image, in a file without a name that ends with this process. Thread-safe.
/// </summary>
internal sealed class ScratchOverlay : IDisposable
{
    private readonly IFrozenImage _image;
    private readonly FileStream _file;

    // Where each written block of the image is in the file.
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

    /// <param name="bytes">Whole blocks.</param>
    public void Write(long offsetBytes, ReadOnlySpan<byte> bytes)
    {
        lock (_places)
        {
            for (int at = 0; at < bytes.Length; at += _image.BlockBytes)
            {
                long place = _places.GetValueOrDefault(
                    offsetBytes + at, (long)_places.Count * _image.BlockBytes);
                RandomAccess.Write(_file.SafeFileHandle, bytes.Slice(at, _image.BlockBytes), place);
                _places[offsetBytes + at] = place;
            }
        }
    }

    /// <param name="buffer">Whole blocks.</param>
    public async Task ReadAsync(long offsetBytes, Memory<byte> buffer, CancellationToken ended)
    {
        await _image.ReadAsync(offsetBytes, buffer, ended);
        CopyWritten(offsetBytes, buffer.Span);
    }

    public void Dispose() => _file.Dispose();

    private void CopyWritten(long offsetBytes, Span<byte> buffer)
    {
        lock (_places)
        {
            for (int at = 0; at < buffer.Length; at += _image.BlockBytes)
            {
                Span<byte> block = buffer.Slice(at, _image.BlockBytes);
                if (_places.TryGetValue(offsetBytes + at, out long place) &&
                    RandomAccess.Read(_file.SafeFileHandle, block, place) < block.Length)
                {
                    throw new IOException("the scratch file has lost a block");
                }
            }
        }
    }
}
