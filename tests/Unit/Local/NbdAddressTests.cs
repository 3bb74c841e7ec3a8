using Ublk.Node.Common;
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
}
