using System.Text.Json;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Remote;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>'qublk job list', and 'qublk job ID' beside it.</summary>
public sealed class JobCommandTests
{
    [Fact]
    public async Task TheListIsATable()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        CommandResult run = await host.RunAsync("job list");
        Assert.Equal((0, ""), (run.Code, run.Error));
        Assert.Matches(@"^JOB +WORK +STATE +STEP\s+4 +scrub of web +running +half", run.Output);
    }

    [Fact]
    public async Task AnEmptyListIsNoError()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Cluster = Samples.Cluster() with { Jobs = [] };
        Assert.StartsWith("no jobs", (await host.RunAsync("job list")).Output, StringComparison.Ordinal);
        Assert.Equal(new CommandResult(0, "[]", ""), await host.RunAsync("job list --json"));
    }

    [Fact]
    public async Task ARemoteReaderGetsTheJobsOfTheStatus()
    {
        await using RemoteHost host = await RemoteHost.StartAsync();
        var reader = host.Admit(AccessRole.Read);
        JsonElement jobs = JsonElement.Parse((await host.RunAsync(reader, "job list --json")).Output);
        JsonElement status = JsonElement.Parse((await host.RunAsync(reader, "status --json")).Output);
        Assert.Equal(1, jobs.GetArrayLength());
        Assert.True(JsonElement.DeepEquals(status.GetProperty("jobs"), jobs));
    }

    [Theory]
    [InlineData("job 4 --wait --timeout 1m")]
    [InlineData("job --no-wait 4")]
    public async Task AJobIsWatchedByItsNumber(string line)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        Assert.Equal(0, (await host.RunAsync(line)).Code);
        Assert.Equal("job 4 0", Assert.Single(host.Operations.Calls));
    }

    [Theory]
    [InlineData("job", "Required argument 'ID' missing for command: 'job' (see 'qublk job --help')")]
    [InlineData("job x", "Cannot parse argument 'x'")]
    [InlineData("job 1 2", "Unrecognized command or argument '2'")]
    [InlineData("job 4 --wait --no-wait", "--wait and --no-wait exclude each other")]
    [InlineData("job 4 list", "give either a job's ID or 'list'")]
    [InlineData("job list 4", "Unrecognized command or argument '4'")]
    public async Task WrongUseIsRefused(string line, string text)
    {
        await using AdminHost host = AdminHost.Alone();
        CommandResult run = await host.RunAsync(line);
        Assert.Equal((2, ""), (run.Code, run.Output));
        Assert.StartsWith($"qublk: {text}", run.Error, StringComparison.Ordinal);
    }
}
