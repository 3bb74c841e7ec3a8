using System.Text.Json;
using Ublk.Cli;
using Ublk.Cli.Doctor;
using Ublk.Node.Hosting;
using Ublk.Testing;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Doctor;

/// <summary>What doctor concludes from its checks.</summary>
public sealed class HostReportTests
{
    private static readonly string[] s_checks =
    [
        HostChecks.Connections, HostChecks.Device, HostChecks.ZeroCopy, HostChecks.Resize, HostChecks.Quiesce,
        HostChecks.SafeStop,
    ];

    [Theory]
    [InlineData("full", "node nbd ublk zero-copy resize quiesce safe-stop witness")]
    [InlineData("full", "node nbd ublk zero-copy resize witness", HostChecks.Quiesce, HostChecks.SafeStop)]
    [InlineData("copying", "node nbd ublk quiesce safe-stop witness", HostChecks.ZeroCopy, HostChecks.Resize)]
    [InlineData("nbd-only", "node nbd witness", HostChecks.Device)]
    [InlineData("unusable", "witness", HostChecks.Connections, HostChecks.Device)]
    public void AFailedCheckCostsOnlyWhatDependsOnIt(string verdict, string working, params string[] failed)
    {
        HostReport report = HostReport.Of(
            [.. s_checks.Select(name => Check(name, !failed.Contains(name, StringComparer.Ordinal)))], []);
        Assert.Equal((verdict, working), (report.Verdict, Working(report)));
    }

    [Fact]
    public void ANodeNeedsADisk() => Assert.Equal("nbd", Working(
        HostReport.Of([Check(HostChecks.Connections, isOk: true)], [Check("filesystem", isOk: false)])));

    [Theory]
    [InlineData(true, "witness-only", "witness")]
    [InlineData(false, "unusable", "")]
    public void AWitnessNeedsOnlyADiskThatHonorsFlushes(bool isOk, string verdict, string working)
    {
        HostReport report = HostReport.Of(
            [Check(HostChecks.Connections, isOk: false)], [Check("flushes", isOk)], isWitness: true);
        Assert.Equal((verdict, working), (report.Verdict, Working(report)));
    }

    [Theory]
    [InlineData("nbd", true, "This host is ready to serve volumes over NBD.")]
    [InlineData("node nbd node", true, "This host is ready to hold replicas and serve volumes over NBD.")]
    [InlineData("node ublk", true, "This host is not ready to serve ublk devices, but it can use NBD.")]
    [InlineData("resize", true, "This host is not ready to grow a ublk device while it is in use.")]
    [InlineData("node", false, "This host is ready to hold replicas, but its disk has failed a check.")]
    [InlineData("witness", false, "This host is not ready to be a witness.")]
    public void ASentenceSaysWhetherTheHostIsReady(string needed, bool isDiskOk, string sentence)
    {
        HostReport report =
            HostReport.Of([Check(HostChecks.Connections, isOk: true)], [Check("flushes", isDiskOk)]);
        Assert.Equal(sentence, report.ReadinessFor(needed.Split(' ')));
    }

    [Theory]
    [Trait("Kind", "Integration")]
    [InlineData("witness")]
    [InlineData("safe-stop")]
    public async Task TheLastLineAgreesWithTheExitCode(string needed)
    {
        using var temp = new TempDirectory();
        (int code, string output, _) = await new TestProcess(
        [
            "env", $"QUBLK_SOCKET={temp.Root}/no-daemon",
            Path.Combine(AppContext.BaseDirectory, "qublk"), "doctor", "--need", needed,
        ]).RunAsync();
        string[] lines = output.TrimEnd().Split('\n');
        Assert.StartsWith("verdict: ", lines[^2], StringComparison.Ordinal);
        Assert.StartsWith(
            code == 0 ? "This host is ready" : "This host is not ready", lines[^1], StringComparison.Ordinal);
    }

    [Fact]
    public void TheJsonKeepsTheMembersOfTheFirstRelease()
    {
        JsonElement json = JsonSerializer.SerializeToElement(
            HostReport.Of([Check("user", isOk: false)], []), ReportJson.Default.HostReport);
        Assert.Equal("verdict checks capabilities", Members(json));
        Assert.Equal("name result detail advice", Members(json.GetProperty("checks")[0]));
        Assert.Equal("name works leastKernel description", Members(json.GetProperty("capabilities")[0]));

        static string Members(JsonElement of) =>
            string.Join(' ', of.EnumerateObject().Select(member => member.Name));
    }

    [Fact]
    public async Task ThisHostHasConnections() =>
        Assert.Null(await ConnectionProbe.RunAsync(TimeProvider.System));

    private static CheckReport Check(string name, bool isOk) =>
        new(name, isOk ? CheckReport.Ok : CheckReport.Failed, "detail", "advice");

    private static string Working(HostReport report) =>
        string.Join(' ', report.Capabilities.Where(one => one.Works).Select(one => one.Name));
}
