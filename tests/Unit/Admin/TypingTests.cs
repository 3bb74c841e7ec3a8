using Ublk.Cli;
using Ublk.Cli.Apply;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>What people type works, and a typo gets a suggestion.</summary>
public sealed class TypingTests
{
    [Theory]
    [InlineData("volume ls", "volume list")]
    [InlineData("volume ls --selector a=b", "volume list --selector a=b")]
    [InlineData("volume LS", "volume list")]
    [InlineData("job ls", "job list")]
    [InlineData("volume rm web -y", "volume delete web --yes")]
    [InlineData("node delete b --yes", "node remove b --yes")]
    [InlineData("volume describe web", "volume show web")]
    [InlineData("help volume create", "volume create --help")]
    [InlineData(
        "volume set web --failover AUTO --ack=Durable", "volume set web --failover auto --ack durable")]
    [InlineData("volume set web --scrub 2w", "volume set web --scrub 14d")]
    [InlineData(
        "volume create web --size 1G --failure-domain Require",
        "volume create web --size 1G --failure-domain require")]
    public async Task AHabitDoesWhatTheDocumentedLineDoes(string typed, string documented)
    {
        await using AdminHost one = await AdminHost.StartAsync(), other = await AdminHost.StartAsync();
        CommandResult got = await one.RunAsync(typed), wanted = await other.RunAsync(documented);
        Assert.Equal((0, wanted.Output, wanted.Error), (got.Code, got.Output, got.Error));
        Assert.Equal(other.Operations.Calls, one.Operations.Calls);
    }

    [Fact]
    public async Task AnIncreaseIsAddedToThePresentSize()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        Assert.Equal(0, (await host.RunAsync("volume resize web +1G")).Code);
        Assert.Contains(
            host.Operations.Calls, call => call.Contains($"{11L << 30}", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("apply -f /none.yaml", "there is no file /none.yaml")]
    [InlineData("volumes list", "there is no command 'volumes'; did you mean 'volume'?")]
    [InlineData("volume lsit --export", "there is no command 'lsit'; did you mean 'list'?")]
    [InlineData("volume set db --quorum most", "as a whole number")]
    [InlineData("snap list", "did you mean 'snapshot'?")]
    [InlineData("job cancle 4", "did you mean 'cancel'?")]
    [InlineData("volume create db --szie=1G", "did you mean '--size'?")]
    [InlineData("volume list -json", "did you mean '--json'?")]
    [InlineData("volume set db --failover atuo", "did you mean 'auto'?")]
    [InlineData("volume set db --scrub weakly", "did you mean 'weekly'?")]
    [InlineData("volume create db --size 1G --failure-domain required", "did you mean 'require'?")]
    public async Task ARefusalSaysWhatWasMeant(string line, string text)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        CommandResult run = await host.RunAsync(line);
        Assert.NotEqual(0, run.Code);
        Assert.Contains(text, run.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void AnArgumentGetsASuggestionToo() => Assert.EndsWith(
        "did you mean 'bash'?", Assert.Single(QublkCommand.Instance.Check(["completion", "bsah"])));

    [Theory]
    [InlineData("token create --ttl 6M", true)]
    [InlineData("volume set web --scrub=90M", true)]
    [InlineData("token create --ttl 6M --json", true)]
    [InlineData("token create --ttl 6m", false)]
    [InlineData("token create --ttl 1H30M", false)]
    [InlineData("volume set web --limit-bandwidth 6M", false)]
    [InlineData("volume set web --limit-bandwidth 60Mb/s", true)]
    public async Task AValueWithTwoReadingsIsRefused(string line, bool isRefused)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        CommandResult run = await host.RunAsync(line);
        Assert.Equal(isRefused ? 2 : 0, run.Code);
        Assert.Equal(isRefused, run.Error.Contains("can mean", StringComparison.Ordinal));
    }

    [Fact]
    public void AVolumeFileGetsReadingsAndSuggestions()
    {
        string refusal = Assert.Throws<CommandException>(() => VolumeFile.Parse(
            "f", "volumes: [{name: db, replcas: 3, failover: atuo, scrub: 9M}]")).Message;
        Assert.Contains("scrub: the M in '9M' can mean minutes or months", refusal);
        Assert.Contains("did you mean 'replicas'?", refusal);
        Assert.Contains("did you mean 'auto'?", refusal);
    }

    [Fact]
    public void SettingsTakeTheTruthValuesOfJson()
    {
        NodeSettings read = Settings("""
            {"polling": false, "direct": true, "web": false, "nvme": "yes", "backlog": false,
             "orphans": "1m", "rebuild": false, "silence": "2500ms"}
            """);
        Assert.Equal((OnOff.Off, "On", 0L), (read.Polling, $"{read.Direct}", read.BacklogBytes));
        Assert.Equal((true, 4420), (read.Web is null, read.Nvme!.Port));
        Assert.Equal((0L, 2500), (read.Control.RebuildMs, read.Control.SilenceMs));
        Assert.Equal(TimeSpan.FromMinutes(1), read.OrphanLife);
    }

    [Theory]
    [InlineData("""{"snapshot_room": "1G"}""", "did you mean 'snapshot-room'?")]
    [InlineData("""{"log": "jsno"}""", "did you mean 'json'?")]
    [InlineData("""{"rebuild": "nevr"}""", "did you mean 'never'?")]
    [InlineData("""{"orphans": "1M"}""", "write m for minutes, or 30d for a month")]
    [InlineData("""{"drills": true}""", "is not off, volume or node")]
    public void AWrongSettingIsRefused(string json, string text) =>
        Assert.EndsWith(text, Assert.Throws<CommandException>(() => Settings(json)).Message);

    [Theory]
    [InlineData("monday")]
    [InlineData("2027-01-02")]
    public void ASnapshotsNameMayBeginWithADigit(string name)
    {
        Assert.Null(ClusterRules.ProblemOfSnapshotName(name));
        Assert.NotNull(ClusterRules.ProblemOfSnapshotName($"{name}/.."));
    }

    private static NodeSettings Settings(string json)
    {
        string file = Path.GetTempFileName();
        try
        {
            File.WriteAllText(file, json);
            return NodeSettings.Read(file, new Dictionary<string, string?>(StringComparer.Ordinal));
        }
        finally
        {
            File.Delete(file);
        }
    }
}
