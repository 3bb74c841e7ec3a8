using Xunit;

namespace Ublk.Tests.Interop;

/// <summary>An unset shell variable in place of a path gets one line, and no stack trace.</summary>
public sealed class EmptyPathTests
{
    [Theory]
    [InlineData("wire decode", "FILE is empty; give a path")]
    [InlineData("serve --listen 127.0.0.1 --data /dev/null --run", "run: '' is not a path")]
    public async Task TheEmptyValueIsNamed(string line, string message)
    {
        (int code, string output) = await Tool.Try("dotnet", [Tool.Qublk, .. line.Split(' '), ""]);
        Assert.Equal((2, $"qublk: {message}"), (code, output.Trim()));
    }
}
