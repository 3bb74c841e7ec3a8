using System.CommandLine;
using System.Text.Json;
using Ublk.Cli;
using Ublk.Cli.Local;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Local;
using Ublk.Testing;
using Ublk.Tests.Unit.Admin;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Apply;

/// <summary>
/// Every command either only reads, or docs/reference/repeating-commands.md says how it is repeated.
/// </summary>
public sealed class RepeatableCommandTests
{
    private static readonly string[] s_reading =
    [
        "status", "node list", "node show", "token list", "login list", "volume list", "volume show",
        "volume explain", "events", "top", "job", "drill plan", "drill list", "drill show", "drill status",
        "drill report", "drill verify", "drill compare", "metadata show", "local list", "local show",
        "replica inspect", "replica check", "wire decode", "doctor", "completion", "access list",
        "upgrade plan", "upgrade check", "snapshot list", "snapshot show", "backup diff", "standby list",
        "snapshot schedule show", "backup schedule show", "backup list", "backup verify", "disk list",
        "snapshot schedule list", "backup schedule list", "csi probe", "csi unused", "job list",
        "service list", "service explain",
    ];

    private static readonly Dictionary<string, Command> s_commands =
        Walk(QublkCommand.Instance.Root, "").ToDictionary(StringComparer.Ordinal);

    [Fact]
    public void EveryCommandIsClassified()
    {
        string[] known =
            [.. s_reading, .. AutomationPage.ClusterCommands.Keys, .. AutomationPage.HostCommands.Keys];
        string missing = string.Join(", ", s_commands.Keys.Except(known, StringComparer.Ordinal));
        Assert.True(
            missing.Length == 0,
            $"add to docs/reference/repeating-commands.md, or to {nameof(s_reading)}: {missing}");
        Assert.Equal(s_commands.Keys.Order(StringComparer.Ordinal), known.Order(StringComparer.Ordinal));
    }

    [Fact]
    public void CommandsHaveTheOptionsOfTheirClass()
    {
        Assert.All(AutomationPage.ClusterCommands.Concat(AutomationPage.HostCommands), row => Assert.Equal(
            row.Value is "plain" or "never" ? null : row.Value,
            OptionsOf(row.Key).SingleOrDefault(name => name.StartsWith("--if-", StringComparison.Ordinal))));
        Assert.All(AutomationPage.ClusterCommands.Keys, command => Assert.Empty(
            ((string[])["--wait", "--no-wait", "--timeout"])
                .Except(OptionsOf(command), StringComparer.Ordinal)));
    }

    [Fact]
    public void NoCommandDropsASecondValue()
    {
        Assert.NotEmpty(QublkCommand.Instance.Check(["backup", "list", "/backups", "db,log"]));
        Assert.All(s_commands.Values, command =>
        {
            Assert.True(command.TreatUnmatchedTokensAsErrors);

            // The parser refuses a repeated option with one value, unless this lets the last one win.
            Assert.DoesNotContain(command.Options,
                option => option is { Arity.MaximumNumberOfValues: 1, AllowMultipleArgumentsPerToken: true });
        });
    }

    [Theory]
    [InlineData("volume attach web --wait --no-wait", "--wait and --no-wait exclude each other")]
    [InlineData("volume attach web --timeout 5", "'5' is not a valid duration")]
    [InlineData("volume attach web --timeout 31d", "--timeout: 1s to 30d")]
    [InlineData("volume add-replica web --if-not-exists", "--if-not-exists needs --node")]
    public async Task WrongUseNeedsNoDaemon(string line, string text)
    {
        await using AdminHost host = AdminHost.Alone();
        CommandResult run = await host.RunAsync(line);
        Assert.Equal((2, ""), (run.Code, run.Output));
        Assert.Contains(text, run.Error, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("volume resize web 10G --wait", "replica 2 of volume web on node b is not in sync yet")]
    [InlineData("volume scrub web", "the job continues, watch it with 'qublk job 4'")]
    public async Task AWaitEndsAtItsTimeout(string line, string text)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Jobs.Clear();
        host.Operations.Jobs.Enqueue(Samples.Job(stage: JobStage.Running));
        CommandResult run = await host.RunAsync($"{line} --timeout 1s");
        Assert.Equal(((int)ExitCode.TimedOut, ""), (run.Code, run.Output));
        Assert.EndsWith($"stopped waiting after 1 s; {text}", run.Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task WithoutWaitingAnAttachReturnsBeforeTheVolumeIsServed()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        VolumeView volume = Samples.Volume();
        host.Operations.Answer =
            volume with { Attachment = volume.Attachment! with { Stage = null } };
        CommandResult run = await host.RunAsync("volume attach web --no-wait");
        Assert.Equal(0, run.Code);
        Assert.Contains("not served yet", run.Output, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("volume delete web --yes")]
    [InlineData("login revoke web")]
    [InlineData("volume remove-replica web 9 --yes")]
    public async Task AMissingClusterIsNotTakenForAMissingThing(string line)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Failure = new CommandException(ExitCode.NotFound, "this node belongs to no cluster");
        Assert.Equal((int)ExitCode.NotFound, (await host.RunAsync($"{line} --if-exists")).Code);
    }

    [Fact]
    public void ALocalDeviceIsFoundIfItIsTheSame()
    {
        LocalOptions image = new() { Image = "/a" };
        LocalOptions mirror = LocalOptions.MirrorDefaults with { Images = ["/b", "/c"] };
        LocalDeviceState[] known =
        [
            new() { DeviceId = 3, Pid = 1, Options = image with { DeviceId = 3, SizeBytes = 1 << 20 } },
            new() { DeviceId = 4, Pid = 1, Options = mirror with { DeviceId = 4 } },
        ];
        string Refusal(params LocalOptions[] wanted) =>
            Assert.Throws<CommandException>(() => LocalIdempotency.Served(wanted, known, [4])).Message;

        Assert.Equal([3], LocalIdempotency.Served([image], known, []));
        Assert.Equal([4], LocalIdempotency.Served([mirror with { Images = ["/c", "/b"] }], known, []));
        Assert.Empty(LocalIdempotency.Served([image with { Image = "/d" }], known, []));
        Assert.Contains("readOnly is false, not true", Refusal(image with { ReadOnly = true }));
        Assert.Contains(
            "device 3 exists, but differs: image", Refusal(new LocalOptions { Image = "/d", DeviceId = 3 }));
        Assert.Contains("only some of the images", Refusal(image, image with { Image = "/d" }));
        Assert.Contains("waits for a server", Refusal(mirror));
        Assert.Contains("needs --id", Refusal(new LocalOptions { Target = LocalTargetKind.Null }));
    }

    [Fact]
    public async Task AReplicaIsFormattedOnce()
    {
        using var temp = new TempDirectory();
        async Task<(int Code, string Text)> FormatAsync(string replica)
        {
            using var said = new StringWriter();
            int exit = await QublkCommand.Instance.InvokeAsync(
                [
                    "replica", "format", Path.Combine(temp.Root, "a.img"), "--size", "1M", "--json",
                    "--cluster", new string('1', 32), "--volume", new string('2', 32), "--replica", replica,
                    "--if-not-exists",
                ],
                new CommandContext { Output = said, Error = said });
            return (exit, said.ToString());
        }

        (int Code, string Text)[] both = await Task.WhenAll(
            Task.Run(() => FormatAsync("1")), Task.Run(() => FormatAsync("1")));
        Assert.All(both, run => Assert.True(run.Code == 0, run.Text));
        Assert.Single(both, run => JsonElement.Parse(run.Text).GetProperty("changed").GetBoolean());
        (int code, string text) = await FormatAsync("2");
        Assert.Equal((int)ExitCode.Busy, code);
        Assert.Contains("replica is 1, not 2", text);
    }

    [Fact]
    [Trait("Kind", "Integration")]
    public async Task AnImageOfAnotherFormatIsNamedAndKept()
    {
        using var temp = new TempDirectory();
        using var said = new StringWriter();
        string image = Path.Combine(temp.Root, "a.img");
        Assert.Equal(0, TestProcess.Run("qemu-img", out _, "create", "-f", "qcow2", image, "1M"));
        _ = await QublkCommand.Instance.InvokeAsync(
            [
                "replica", "format", image, "--size", "1M", "--cluster", new string('1', 32),
                "--volume", new string('2', 32), "--replica", "1", "--if-not-exists",
            ],
            new CommandContext { Output = said, Error = said });
        Assert.Contains("is a qcow2 image", said.ToString());
        Assert.Equal([image], Directory.GetFiles(temp.Root));
    }

    private static IEnumerable<string> OptionsOf(string command) =>
        s_commands[command].Options.Select(option => option.Name);

    private static IEnumerable<KeyValuePair<string, Command>> Walk(Command group, string path) =>
        group.Subcommands.SelectMany(command => Walk(command, $"{path} {command.Name}".TrimStart()))
            .Concat(path.Length > 0 && group.Action is not null ? [new(path, group)] : []);
}
