using Ublk.ControlPlane.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Metadata;

public sealed class SyncWatchTests
{
    private readonly SyncWatch _watch = new(TimeProvider.System);

    [Fact]
    public void AFailedSyncStaysPendingUntilASaveSucceeds()
    {
        _ = Assert.Throws<IOException>(() => _watch.Sync(Fail));
        _ = Assert.Throws<IOException>(() => _watch.Save(Fail));
        Assert.NotEqual(TimeSpan.Zero, _watch.Pending);
        _watch.Save(() => { });
        Assert.Equal(TimeSpan.Zero, _watch.Pending);
    }

    [Fact]
    public void AFailedSaveAloneIsNoHang()
    {
        _ = Assert.Throws<IOException>(() => _watch.Save(Fail));
        Assert.Equal(TimeSpan.Zero, _watch.Pending);
    }

    private static void Fail() => throw new IOException("the disk refuses");
}
