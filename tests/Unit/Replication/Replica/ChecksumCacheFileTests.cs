using Ublk.Replication.Checksums;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Replica;

public sealed class ChecksumCacheFileTests
{
    [Fact]
    public void WithoutAFileThereIsMemoryThatNoLaterProcessFinds()
    {
        using var directory = new TempDirectory();
        string path = directory.File("gone/one.qcache");
        using var cache = new ChecksumCacheFile(path);
        Assert.True(cache.TryGrow());
        cache.Bytes.Span[^1] = 1;
        _ = Directory.CreateDirectory(directory.File("gone"));
        Assert.False(cache.TryGrow());
        using var later = new ChecksumCacheFile(path);
        Assert.Equal(0, later.Bytes.LengthBytes);

        cache.Release();
        Assert.True(cache.TryGrow());
        Assert.True(File.Exists(path));
    }
}
