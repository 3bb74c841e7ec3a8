using System.Runtime.CompilerServices;
using Ublk.Replication.Runtime;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Runtime;

/// <summary>An idle replica frees its cached checksums, and loses none.</summary>
public sealed class IdleChecksumTests
{
    [Fact]
    public void OnlyWrittenPagesAreFreedAndTheyComeBack()
    {
        using LocalVolume volume = new LocalVolume(1, hasChecksums: true).Start();
        ReplicaDriver driver = ReplicasOf(volume.Target)[0].Driver!;
        uint? AfterAMinute()
        {
            driver.TrimIfIdle(volume.Loop.NowNs);
            driver.TrimIfIdle(volume.Loop.NowNs + 60_000_000_000);
            return driver.Machine.Checksums!.Peek(0);
        }

        volume.Write(0, 64 << 10, new Random(1));
        uint? changed = AfterAMinute();
        Assert.NotNull(changed);
        volume.Flush();
        volume.Loop.Until(() => driver.IsQuiet);
        Assert.Null(AfterAMinute());
        volume.CheckAll();
        Assert.Equal(changed, driver.Machine.Checksums!.Peek(0));
    }

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "_replicas")]
    private static extern ref LocalReplica[] ReplicasOf(MirrorTarget target);
}
