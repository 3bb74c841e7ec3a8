using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Services.Host;
using Xunit;

namespace Ublk.Tests.Unit.Services;

public sealed class ServicePermitsTests : IDisposable
{
    private static readonly ServiceDefinition s_service =
        new() { Volumes = [new("db", "/srv/pg")], Units = ["pg.service", "old.service"] };

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-permits-");

    private ServicePermits Permits => new(Path.Combine(_directory.FullName, "permits"), ["old.service"]);

    [Fact]
    public void ARefusalNamesTheCommandThatEndsIt()
    {
        Assert.EndsWith("qublk service permit pg.service /srv/pg", Permits.RefusalOf(s_service));
        Assert.True(Permits.Change(["pg.service", "/srv/pg"], permits: true));
        Assert.False(Permits.Change(["/srv/pg"], permits: true));
        Assert.Null(Permits.RefusalOf(s_service));
        Assert.True(Permits.Change(["/srv/pg"], permits: false));
        Assert.StartsWith("does not permit the mount point /srv/pg", Permits.RefusalOf(s_service));
    }

    [Fact]
    public void AFileFromAnEditorWorksAndKeepsItsComments()
    {
        File.WriteAllText(Permits.File, "\uFEFF# the shop\r\n\r\n  pg # its database\r\n/srv//pg/");
        Assert.Null(Permits.RefusalOf(s_service));
        Assert.True(Permits.Change(["web.service"], permits: true));
        Assert.Equal(
            "# the shop\n\n  pg # its database\n/srv//pg/\nweb.service\n", File.ReadAllText(Permits.File));
    }

    [Theory]
    [InlineData("/srv/../etc", true)]
    [InlineData("a\nb.service", true)]
    [InlineData("old.service", false)]
    public void AWrongPartChangesNothing(string part, bool permits)
    {
        _ = Assert.Throws<CommandException>(() => Permits.Change(["pg.service", part], permits));
        Assert.False(File.Exists(Permits.File));
    }

    public void Dispose() => _directory.Delete(recursive: true);
}
