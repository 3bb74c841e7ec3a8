using Ublk.Common;
using Ublk.Csi;
using Ublk.Csi.Kubernetes;
using Ublk.Csi.Mounting;
using Xunit;

namespace Ublk.Tests.Unit.Csi;

/// <summary>The texts that the driver reads from Kubernetes and from the kernel.</summary>
public sealed class FormatTests
{
    [Theory]
    [InlineData("10000001", 10_000_001)]
    [InlineData("10Gi", 10L << 30)]
    [InlineData("1536Mi", 1536L << 20)]
    [InlineData("1.1G", 1_100_000_000)]
    [InlineData("5k", 5000)]
    [InlineData("1e9", 1_000_000_000)]
    [InlineData("12E6", 12_000_000)]
    [InlineData("1181116006400m", 1_181_116_007)]
    [InlineData("100E", long.MaxValue)]
    public void AQuantityIsRoundedUpToBytes(string text, long bytes)
    {
        Assert.Equal(bytes, Quantity.Bytes(new Resources(text)));
        Assert.Equal(bytes, Quantity.Bytes(new Resources(Quantity.Of(bytes))));
    }

    [Theory]
    [InlineData("rw,relatime shared:1 master:2 - ext4 /dev/ublkb0 rw", false, false)]
    [InlineData("ro,relatime - ext4 /dev/ublkb0 rw", true, false)]
    [InlineData("ro - ext4 /dev/ublkb0 ro", true, false)]
    [InlineData("rw - ext4 /dev/ublkb0 ro,errors=remount-ro", false, true)]
    [InlineData("rw - ext4 /dev/ublkb0 rw,errors=remount-ro,emergency_ro", false, true)]
    [InlineData("rw - ext4  rw,shutdown", false, true)]
    public void AFailedFilesystemIsToldFromAReadOnlyOne(string end, bool isReadOnly, bool hasFailed) =>
        Assert.Equal(
            new Mount("/mnt/a b", "259:0", "/", "ext4", isReadOnly, hasFailed),
            Mount.Of(MountInfo.Parse($@"36 35 259:0 / /mnt/a\040b {end}")));

    [Theory]
    [InlineData("pvc-1", "^pvc-1$")]
    [InlineData("10.0.0.1", "^n-10.0.0.1$")]
    [InlineData("Upper_Case", "^csi-[0-9a-f]{32}$")]
    [InlineData(
        "a-node-name-of-a-cloud-that-is-longer.than.sixty-three.characters.internal", "^csi-[0-9a-f]{32}$")]
    public void EveryNameBecomesOneThatTheClusterAllows(string name, string expected) =>
        Assert.Matches(expected, DriverNames.Allowed(name));
}
