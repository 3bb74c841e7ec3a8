using Ublk.Common;
using Ublk.Node.Hosting;
using Xunit;

namespace Ublk.Tests.Unit.Monitoring;

/// <summary>The settings of monitoring, in the forms that operators write.</summary>
public sealed class MonitoringSettingsTests
{
    [Theory]
    [InlineData("127.0.0.1", "127.0.0.1:7453")]
    [InlineData("0.0.0.0:9100", "0.0.0.0:9100")]
    [InlineData("::", "[::]:7453")]
    [InlineData("[::1]:80", "[::1]:80")]
    [InlineData("localhost", "127.0.0.1:7453")]
    [InlineData("localhost:8080", "127.0.0.1:8080")]
    [InlineData("off", null)]
    public void TheWebAddressNeedsNoPort(string text, string? expected) =>
        Assert.Equal(expected, Read("web", text).Web?.ToString());

    [Theory]
    [InlineData("1.8s", 1800)]
    [InlineData("10m", 600_000)]
    public void TheSilenceMayBeItsDefault(string text, int milliseconds) =>
        Assert.Equal(milliseconds, Read("silence", text).Control.SilenceMs);

    [Fact]
    public void TheTimeoutOfStatusCanBeSet() =>
        Assert.Equal(TimeSpan.FromSeconds(1.5), Read("status-timeout", "1.5s").StatusTimeout);

    [Fact]
    public void ReceiversAreWebhooksAndPrograms() => Assert.Equal(
        ["https://example.org/hook?a=1%2C2", "file:///bin/sh", "http://example.org/"],
        Read("notify", "https://example.org/hook?a=1%2C2, /bin/sh,http://example.org").Notify
            .Select(uri => uri.AbsoluteUri), StringComparer.Ordinal);

    [Theory]
    [InlineData("web", "7453")]
    [InlineData("web", "example.org:7453")]
    [InlineData("web", "127.0.0.1:70000")]
    [InlineData("notify", "example.org/hook")]
    [InlineData("notify", "bin/program")]
    [InlineData("notify-severity", "loud")]
    [InlineData("telemetry", "1")]
    [InlineData("silence", "1.7s")]
    [InlineData("status-timeout", "0.05s")]
    [InlineData("status-timeout", "3s")]
    public void AWrongValueIsNamed(string name, string text) => Assert.StartsWith(
        $"{name}: ", Assert.Throws<CommandException>(() => Read(name, text)).Message,
        StringComparison.Ordinal);

    [Fact]
    public void AWrongReceiverIsNamedWithoutItsSecret()
    {
        string message = Assert.Throws<CommandException>(
            () => Read("notify", "https://example.org/secret,htps://example.org/secret")).Message;
        Assert.Contains("receiver 2", message, StringComparison.Ordinal);
        Assert.DoesNotContain("secret", message, StringComparison.Ordinal);
    }

    private static NodeSettings Read(string name, string text) =>
        NodeSettings.Read(null, new Dictionary<string, string?>(StringComparer.Ordinal) { [name] = text });
}
