using Ublk.Common;
using Xunit;

namespace Ublk.Tests.Unit.Local;

public sealed class NbdAddressTests
{
    [Theory]
    [InlineData("0.0.0.0:10809")]
    [InlineData("[::]:10809")]
    public void EveryInterfaceCanBeNamed(string text)
    {
        Assert.True(NbdAddress.TryParse(text, out NbdAddress? address, out _));
        Assert.Equal(text, address!.Resolve().ToString());
    }

    [Theory]
    [InlineData("0.0.0.0:9", "a.example:7450", "a.example:9", true)]
    [InlineData("[::]:9", "[2001:db8::1]:7450", "[2001:db8::1]:9", true)]
    [InlineData("192.0.2.7:9", "192.0.2.1:7450", "192.0.2.7:9", true)]
    [InlineData("127.0.0.2:9", "192.0.2.1:7450", "127.0.0.2:9", true)]
    [InlineData("[::1]:9", "192.0.2.1:7450", "[::1]:9", true)]
    [InlineData("localhost:9", "192.0.2.1:7450", "localhost:9", true)]
    [InlineData("/run/a.nbd", "192.0.2.1:7450", "/run/a.nbd", false)]
    public void ClientsGetAnAddressThatTheyCanUse(string text, string node, string shown, bool isTcp)
    {
        Assert.True(NbdAddress.TryParse(text, out NbdAddress? address, out _));
        Assert.Equal(shown, address!.OnNode(node).ToString());
        Assert.Equal(isTcp, NbdAddress.IsTcp(text));
    }

    [Fact]
    public void AnOverlongHostIsRefused() =>
        Assert.False(NbdAddress.TryParse($"{new string('a', 255)}:9", out _, out _));
}
