using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <content>The data and holes of an image, as its filesystem reports them.</content>
public sealed partial class BlockImage
{
    /// <inheritdoc cref="FileHandle.WhileOpen"/>
    public T WhileOpen<T>(Func<FileHandle, T> use) => File.WhileOpen(use);

    /// <inheritdoc cref="FileHandle.KeepOpen"/>
    public Action KeepOpen() => File.KeepOpen();

    /// <inheritdoc cref="FileHoles.NextData"/>
    public long NextData(long offsetBytes) => File.NextData(offsetBytes);

    /// <inheritdoc cref="FileHoles.NextHole"/>
    public long NextHole(long offsetBytes) => File.NextHole(offsetBytes);
}
