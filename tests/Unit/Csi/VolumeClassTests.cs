using Grpc.Core;
using Ublk.Cli.Csi;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi;
using Ublk.Csi.Provisioning;
using Xunit;

namespace Ublk.Tests.Unit.Csi;

public sealed class VolumeClassTests
{
    private const long GiB = 1 << 30;

    [Fact]
    public void TheParametersAreTheOptionsOfVolumeCreate()
    {
        VolumeClass kind = Read(
            "replicas= 2;checksums=True;ack=durable;limit-bandwidth=100M;label=team=a,tier=b;node=x, y;" +
            "encryption=LUKS2;csi.storage.k8s.io/fstype=xfs");
        VolumeRequest made = kind.Template;
        Assert.Equal(
            (2, true, Acknowledgement.Durable, 100L << 20, "b", FailoverPolicy.Release, true, false),
            (made.Replicas, made.HasChecksums, made.Acknowledges, made.LimitBytesPerSecond,
                made.Labels!["tier"], made.Failover, kind.IsEncrypted, kind.AllowsSharing));
        Assert.Equal(["x", "y"], made.Nodes);
        Assert.Equal(FailoverPolicy.Manual, Read("failover=manual").Template.Failover);
    }

    [Theory]
    [InlineData("replica=2", "parameter 'replica'")]
    [InlineData("size=1G", "parameter 'size'")]
    [InlineData("class=", "parameter 'class'")]
    [InlineData("replicas=many", "replicas of the class cannot be 'many'")]
    [InlineData("replicas=99", "replicas")]
    [InlineData("replicas=@/etc/passwd", "@/etc/passwd")]
    [InlineData("checksums=perhaps", "checksums of the class cannot be 'perhaps'")]
    [InlineData("failover=auto", "without its pod")]
    [InlineData("shared=1", "true or false")]
    public void AWrongParameterIsNamed(string parameters, string expected)
    {
        Status status = CsiErrors.StatusOf(Assert.ThrowsAny<Exception>(() => Read(parameters)))!.Value;
        Assert.Equal(StatusCode.InvalidArgument, status.StatusCode);
        Assert.Contains(expected, status.Detail, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(0, 0, 0, GiB)]
    [InlineData(0, 5000, 0, 4096L)]
    [InlineData(4097, 0, 0, 8192L)]
    [InlineData(1, 0, 1 << 20, 1L << 20)]
    [InlineData(4097, 8191, 0, null)]
    [InlineData(long.MaxValue, 0, 0, null)]
    public void ASizeIsRoundedUpWithinItsLimit(long required, long limit, long least, long? expected)
    {
        long Size() => VolumeClass.SizeIn(new() { RequiredBytes = required, LimitBytes = limit }, least);
        if (expected is null)
        {
            Assert.Equal(StatusCode.OutOfRange, Assert.Throws<RpcException>(() => Size()).StatusCode);
        }
        else
        {
            Assert.Equal(expected, Size());
        }
    }

    // Nodes with 30, 20 and 10 GiB, and one that is down.
    [Theory]
    [InlineData("replicas=1", 30, 60)]
    [InlineData("replicas=3", 10, 20)]
    [InlineData("replicas=4", 0, 0)]
    [InlineData("replicas=4;allow-degraded=true", 10, 15)]
    [InlineData("class=ssd", 0, 0)]
    public void TheLargestVolumeFitsOnEachNodeThatItNeeds(string parameters, long largest, long all)
    {
        var room = Read(parameters).CapacityIn(FailoverPlanTests.ClusterOf(
            [.. Enumerable.Range(0, 4)
                .Select(i => FailoverPlanTests.NodeOf($"n{i}", i > 0) with { FreeBytes = 10 * i * GiB })]));
        Assert.Equal((largest * GiB, all * GiB), (room.MaximumVolumeSize, room.AvailableCapacity));
    }

    private static VolumeClass Read(string parameters) => VolumeClass.Of(
        parameters.Split(';').Select(one => one.Split('=', 2))
            .ToDictionary(one => one[0], one => one[1], StringComparer.Ordinal),
        new ClassOptions().Read);
}
