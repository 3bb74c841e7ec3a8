using Ublk.Common;
using Xunit;

namespace Ublk.Tests.Unit.Operations;

/// <summary>The path at which a device is found whatever its number.</summary>
public sealed class DeviceLinkTests : IDisposable
{
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-link-");

    private string Link => Path.Combine(_directory.FullName, "images", "srv", "db.img");

    [Fact]
    public void TheLinkFollowsItsDevice()
    {
        DeviceLink.Make(Link, "/dev/ublkb4");
        Assert.Equal("/dev/ublkb4", new FileInfo(Link).LinkTarget);
        DeviceLink.Make(Link, "/dev/ublkb7");
        Assert.Equal("/dev/ublkb7", new FileInfo(Link).LinkTarget);
        Assert.Single(Directory.GetFileSystemEntries(Path.GetDirectoryName(Link)!));
    }

    // The old device may remove its link after the new one has created it.
    [Fact]
    public void OnlyItsOwnDeviceRemovesTheLink()
    {
        DeviceLink.Make(Link, "/dev/ublkb4");
        DeviceLink.Remove(Link, "/dev/ublkb3");
        Assert.Equal("/dev/ublkb4", new FileInfo(Link).LinkTarget);
        DeviceLink.Remove(Link, "/dev/ublkb4");
        DeviceLink.Remove(Link, "/dev/ublkb4");
        Assert.Null(new FileInfo(Link).LinkTarget);
    }

    public void Dispose() => _directory.Delete(recursive: true);

    [Fact]
    public void AFileBesideTheLinkIsKept()
    {
        DeviceLink.Make(Link, "/dev/ublkb4");
        File.WriteAllText($"{Link}.new", "kept");
        DeviceLink.Make(Link, "/dev/ublkb5");
        Assert.Equal("kept", File.ReadAllText($"{Link}.new"));
    }
}
