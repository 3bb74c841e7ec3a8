using Xunit;

namespace Ublk.Tests.Interop;

/// <summary>An unset shell variable in place of a path gets one line, and no stack trace.</summary>
public sealed class EmptyPathTests
{
    [Theory]
    [InlineData("wire decode", "FILE")]
    [InlineData("serve --listen 127.0.0.1 --data /dev/null --run", "--run")]
    public async Task TheEmptyValueIsNamed(string line, string name)
    {
        (int code, string output) = await Tool.Try("dotnet", [Tool.Qublk, .. line.Split(' '), ""]);
        Assert.Equal((2, $"qublk: {name} is empty; give a path"), (code, output.Trim()));
    }
}
