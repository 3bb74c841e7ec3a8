using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Remote;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>'qublk job list' and 'qublk job cancel', and 'qublk job ID' beside them.</summary>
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
    [InlineData(true, "cancelled; all stays", true)]
    [InlineData(false, "cancelled; all stays", false)]
    [InlineData(true, "an earlier step has failed", true)]
    public async Task CancellingSucceedsAndSaysHowTheJobEnded(bool wasRunning, string text, bool isChanged)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        JobView ended = Samples.Job(2, JobStage.Failed) with { Step = text, ExitCode = 1 };
        JobView before = wasRunning ? Samples.Job(1, JobStage.Running) : ended;
        host.Operations.Jobs.Clear();
        Array.ForEach([before, ended, before, ended], host.Operations.Jobs.Enqueue);
        Assert.Equal(
            new(0, $"job 4 (scrub of web){(isChanged ? "" : " had already ended")}: {text}", ""),
            await host.RunAsync("job cancel 4"));
        Assert.Equal("cancel 4", host.Operations.Calls[^1]);
        JsonElement json = JsonElement.Parse((await host.RunAsync("job cancel 4 --json --wait")).Output);
        Assert.Equal(isChanged, json.GetProperty("changed").GetBoolean());
    }

    [Fact]
    public async Task CallingASwitchOffNamesAllSources()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        CommandResult run = await host.RunAsync("job cancel --switch log");
        Assert.Equal((0, "cancel switch log"), (run.Code, host.Operations.Calls[^1]));
        Assert.Contains("promote a,b --force' in the source cluster", run.Output, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("job", "Required argument 'ID' missing for command: 'job' (see 'qublk job --help')")]
    [InlineData("job x", "Cannot parse argument 'x'")]
    [InlineData("job 1 2", "Unrecognized command or argument '2'")]
    [InlineData("job 4 --wait --no-wait", "--wait and --no-wait exclude each other")]
    [InlineData("job 4 list", "give either a job's ID or 'list'")]
    [InlineData("job list 4", "Unrecognized command or argument '4'")]
    [InlineData("job --wait list", "--wait does not apply to 'list'")]
    [InlineData("job --timeout 1m list", "--timeout does not apply to 'list'")]
    [InlineData("job cancel", "give either a job's ID or --switch VOLUME")]
    [InlineData("job cancel 4 --switch db", "give either a job's ID or --switch VOLUME")]
    [InlineData("job cancel db", "Cannot parse argument 'db'")]
    [InlineData("job cancel 4 5", "Unrecognized command or argument '5'")]
    [InlineData("job 4 cancel", "give the job's ID after 'cancel'")]
    [InlineData("job 4 cancel 5", "give the job's ID after 'cancel'")]
    public async Task WrongUseIsRefused(string line, string text)
    {
        await using AdminHost host = AdminHost.Alone();
        CommandResult run = await host.RunAsync(line);
        Assert.Equal((2, ""), (run.Code, run.Output));
        Assert.StartsWith($"qublk: {text}", run.Error, StringComparison.Ordinal);
    }
}
