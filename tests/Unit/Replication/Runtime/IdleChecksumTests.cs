using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Runtime;

/// <summary>An idle replica frees its cached checksums, and loses none.</summary>
public sealed class IdleChecksumTests
{
    [Fact]
    public void TheCacheIsFreedAndComesBack()
    {
        using LocalVolume volume = new LocalVolume(1).Start();
        bool IsCached() => Directory.GetFiles(volume.LiveDirectory, "*.qcache").Length > 0;
        volume.Write(0, 64 << 10, new Random(1));
        Assert.True(IsCached());
        volume.Flush();
        volume.Loop.Until(() => !IsCached());
        volume.CheckAll();
        Assert.True(IsCached());
    }
}
