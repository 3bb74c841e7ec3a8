using Ublk.ControlPlane.Metadata;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills.History;

/// <summary>One client's way to the drill volume, for one block at a time.</summary>
internal interface ILoadPort : IDisposable
{
    /// <summary>Whether a request has shown that it must be opened anew.</summary>
    bool IsLost { get; }

    /// <summary>Reads or writes a block; returns null, or the error.</summary>
    Task<string?> RunAsync(RequestKind kind, long offset, byte[] block, bool isFlushed);
}

/// <summary>The drill volume's NBD socket.</summary>
internal sealed class NbdPort(NbdClient client) : ILoadPort
{
    public bool IsLost { get; private set; }

    /// <summary>Connects; null while this node does not serve the volume.</summary>
    public static async Task<ILoadPort?> TryOpenAsync(string socket, CancellationToken cancellationToken)
    {
        try
        {
            return !Path.Exists(socket) ? null : new NbdPort(
                await NbdClient.ConnectAsync(socket, DrillVolume.Name, cancellationToken));
        }
        catch (Exception failure) when (failure is IOException or OperationCanceledException)
        {
            return null;
        }
    }

    public async Task<string?> RunAsync(RequestKind kind, long offset, byte[] block, bool isFlushed)
    {
        try
        {
            uint error = await (kind == RequestKind.Read ? client.ReadAsync(offset, block)
                : client.WriteAsync(offset, block, isFlushed));
            return error == 0 ? null : $"NBD error {error}";
        }
        catch (IOException lost)
        {
            IsLost = true;
            return lost.Message;
        }
    }

    public void Dispose() => client.Dispose();
}

/// <summary>The drill volume's NVMe host, which all clients share.</summary>
internal sealed class NvmeHostPort(NvmeClient client) : ILoadPort
{
    public bool IsLost => false;

    public async Task<string?> RunAsync(RequestKind kind, long offset, byte[] block, bool isFlushed) =>
        await client.TransferAsync(kind == RequestKind.Write, offset, block, isFlushed)
            is not 0 and int status
            ? $"NVMe status {status:x}" : null;

    public void Dispose()
    {
    }
}

/// <summary>A file in a filesystem on the drill volume, past the page cache.</summary>
internal sealed class FilePort(string path) : ILoadPort
{
    private readonly FileHandle _file = FileHandle.Open(path, FileAccess.ReadWrite, OpenOptions.Direct);

    public bool IsLost => false;

    public Task<string?> RunAsync(RequestKind kind, long offset, byte[] block, bool isFlushed) =>
        Task.Run(() => Transfer(kind, offset, block, isFlushed));

    public void Dispose() => _file.Dispose();

    private string? Transfer(RequestKind kind, long offset, byte[] block, bool isFlushed)
    {
        // Its own mapping, because the port may be disposed while the request waits.
        using var aligned = MemoryMapping.Allocate(block.Length);
        block.CopyTo(aligned.Bytes);
        int count = kind == RequestKind.Read ? _file.ReadAt(aligned.Bytes, offset)
            : _file.WriteAt(aligned.Bytes, offset);
        aligned.Bytes[..block.Length].CopyTo(block);
        int result = 0;
        if (count != block.Length)
        {
            result = count < 0 ? count : -Errno.EIO;
        }
        else if (isFlushed)
        {
            result = _file.Sync();
        }

        return result < 0 ? Errno.Describe(result) : null;
    }
}
