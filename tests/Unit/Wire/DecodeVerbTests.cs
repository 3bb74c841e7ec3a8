using Ublk.Common;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Unit.Wire;

/// <summary>The verb 'qublk wire decode': where it reads from, and what its exit codes are.</summary>
public sealed class DecodeVerbTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("qublk-decode").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public async Task FileIsDecoded()
    {
        string file = Path.Combine(_directory, "capture");
        await File.WriteAllBytesAsync(file, CapturedStream.Golden());
        (int code, string output, string errors) = await Run([], file);
        Assert.Equal((0, ""), (code, errors));
        string[] lines = output.TrimEnd('\n').Split('\n');
        Assert.Equal(CapturedStream.Print(CapturedStream.Golden()).Lines, lines, StringComparer.Ordinal);
    }

    [Fact]
    public async Task StandardInputIsDecodedUpToTheDamage()
    {
        byte[] flush = GoldenSamples.Get("Flush").Head;
        (int code, string output, string errors) = await Run([.. flush, .. flush[..^1]], "-", "--json");
        Assert.Equal((int)ExitCode.BadImage, code);
        Assert.Single(output.TrimEnd('\n').Split('\n'));
        Assert.Contains("\"exitCode\": 7", errors, StringComparison.Ordinal);
        Assert.Contains($"ends at byte {(2 * flush.Length) - 1}", errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task AMissingFileOrADirectoryIsReported()
    {
        string missing = Path.Combine(_directory, "missing");
        Assert.Equal(new(5, "", $"qublk: {missing} does not exist\n"), await Run([], missing));
        missing = Path.Combine(missing, "deeper");
        Assert.Equal(new(5, "", $"qublk: {missing} does not exist\n"), await Run([], missing));
        string complaint = $"qublk: {_directory} is a directory; name a captured stream\n";
        Assert.Equal(new(7, "", complaint), await Run([], _directory));
    }

    [Fact]
    public async Task HelpNamesTheFile()
    {
        (int code, string output, _) = await Run([], "--help");
        Assert.Equal(0, code);
        Assert.Matches(@"-\s+is\s+standard\s+input", output);
    }

    private static Task<Outcome> Run(byte[] input, params string[] arguments) =>
        new TestProcess([Path.Combine(AppContext.BaseDirectory, "qublk"), "wire", "decode", .. arguments])
        {
            Input = input,
        }.RunAsync();
}
