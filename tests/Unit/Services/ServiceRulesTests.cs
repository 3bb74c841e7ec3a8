using Ublk.ControlPlane.Metadata;
using Ublk.Node.Services.Host;
using Xunit;

namespace Ublk.Tests.Unit.Services;

/// <summary>The texts of a service, which become parts of unit files.</summary>
public sealed class ServiceRulesTests
{
    private static readonly ServiceDefinition s_valid = new()
    {
        Volumes = [new("db", "/srv/pg")], Units = ["postgresql@17-main.service"], Address = "192.0.2.50/24",
        Check = "unit:check.service", MountOptions = "commit=1", OtherAddresses = ["192.0.2.51"],
    };

    [Fact]
    public void NoAcceptedCharacterAddsALineAWordOrASpecifier()
    {
        Assert.Null(ServiceRules.ProblemOf(s_valid));
        (int, int, int) usual = ShapeOf(s_valid);
        foreach (char letter in Enumerable.Range(0, 0x2100).Select(code => (char)code))
        {
            ServiceDefinition[] variants =
            [
                s_valid with { Volumes = [new($"d{letter}b", "/srv/pg")] },
                s_valid with { Volumes = [new("db", $"/srv/pg{letter}")] },
                s_valid with { Units = [$"a{letter}b.service"] },
                s_valid with { Address = $"192.0.2.50{letter}/24" },
                s_valid with { Address = $"fd00::1/64{letter}" },
                s_valid with { OtherAddresses = [$"192.0.2.51@eth{letter}"] },
                s_valid with { MountOptions = $"commit=1{letter}" },
            ];
            Assert.All(
                variants.Where(one => ServiceRules.ProblemOf(one) is null),
                one => Assert.Equal(usual, ShapeOf(one)));
        }
    }

    [Theory]
    [InlineData("/srv/pg-wal", @"srv-pg\x2dwal.mount")]
    [InlineData("/.a/b.c", @"\x2ea-b.c.mount")]
    public void AMountUnitIsNamedAsSystemdEscapeDoes(string path, string unit) =>
        Assert.Equal(unit, ServiceRules.MountUnitOf(path));

    [Theory]
    [InlineData("192.0.2")]
    [InlineData("192.0.2.050")]
    [InlineData("127.0.0.2")]
    [InlineData("224.0.0.1")]
    [InlineData("192.0.2.50/33")]
    [InlineData("fe80::1%2")]
    [InlineData("::")]
    public void AnAddressThatNoHostCanHaveIsRefused(string address) =>
        Assert.Contains(
            "cannot be a floating address", ServiceRules.ProblemOf(s_valid with { Address = address }));

    private static (int Lines, int Words, int Specifiers) ShapeOf(ServiceDefinition service)
    {
        string text =
            string.Concat(new ServiceUnits("pg", service, "/run/qublk").All().Select(one => one.Text));
        return (text.Count(letter => letter is '\n' or '\r' or '\0'), text.Count(char.IsWhiteSpace),
            text.Count(letter => letter is '%' or '$' or '"' or ';'));
    }
}
