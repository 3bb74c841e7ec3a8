using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <content>The data and holes of an image, as its filesystem reports them.</content>
public sealed partial class BlockImage
{
    private volatile bool _hasShared;

    /// <summary>Whether it is known to have shared blocks with another file. Any thread.</summary>
    public bool HasShared => _hasShared;

    /// <summary>Call this before it shares blocks. Any thread; blocks.</summary>
    /// <exception cref="ObjectDisposedException">It is closed.</exception>
    public void MarkShared() => _hasShared = _hasShared || WhileOpen(file =>
    {
        file.MarkShared();
        return true;
    });

    /// <inheritdoc cref="FileHandle.WhileOpen"/>
    public T WhileOpen<T>(Func<FileHandle, T> use) => File.WhileOpen(use);

    /// <inheritdoc cref="FileHandle.KeepOpen"/>
    public Action KeepOpen() => File.KeepOpen();

    /// <inheritdoc cref="FileHoles.NextData"/>
    public long NextData(long offsetBytes) => File.NextData(offsetBytes);

    /// <inheritdoc cref="FileHoles.NextHole"/>
    public long NextHole(long offsetBytes) => File.NextHole(offsetBytes);
}
