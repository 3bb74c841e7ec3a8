using Ublk.Common;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

public sealed class DurationsTests
{
    [Theory]
    [InlineData("1s", 1)]
    [InlineData("90s", 90)]
    [InlineData("15m", 900)]
    [InlineData("1h", 3600)]
    [InlineData("1.5H", 5400)]
    [InlineData(" 7d ", 604800)]
    [InlineData("2w", 1209600)]
    [InlineData("1h30m", 5400)]
    [InlineData("1 hour 30 min", 5400)]
    [InlineData("2 days", 172800)]
    [InlineData("2000ms", 2)]
    [InlineData("1H30M", 5400)]
    public void DurationsAreRead(string text, long seconds)
    {
        Assert.True(Durations.TryParse(text, out long read));
        Assert.Equal(seconds, read);
    }

    [Theory]
    [InlineData(0, "0 s")]
    [InlineData(119, "119 s")]
    [InlineData(120, "2 min")]
    [InlineData(7199, "119 min")]
    [InlineData(7200, "2 h")]
    [InlineData(172_799, "47 h")]
    [InlineData(172_800, "2 days")]
    public void DurationsAreShownInAFittingUnit(long seconds, string text) =>
        Assert.Equal(text, Durations.Format(seconds));

    [Theory]
    [InlineData("")]
    [InlineData(" ")]
    [InlineData("s")]
    [InlineData("5")]
    [InlineData("0s")]
    [InlineData("-1s")]
    [InlineData("1.5s")]
    [InlineData("1e3s")]
    [InlineData("6M")]
    [InlineData("6mo")]
    [InlineData("1y")]
    [InlineData("1h30")]
    [InlineData("1m30m")]
    [InlineData("1.2.3h")]
    [InlineData("99999999999999999999d")]
    [InlineData("9223372036854775807m")]
    public void InvalidDurationsAreRefused(string text)
    {
        Assert.False(Durations.TryParse(text, out long read));
        Assert.Equal(0, read);
    }
}
