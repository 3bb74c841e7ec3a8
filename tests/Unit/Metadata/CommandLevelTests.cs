using System.Buffers;
using System.Runtime.CompilerServices;
using System.Text;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Tidy;
using Xunit;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>Each command has a level, and no program skips a command above its own.</summary>
public sealed class CommandLevelTests
{
    private static readonly byte[] s_future =
        Encoding.UTF8.GetBytes($$"""{"command":"fly","level":{{ClusterRules.Level + 1}}}""");

    private static readonly ClusterCommand[] s_kinds =
    [
        .. typeof(ClusterCommand).Assembly.GetTypes()
            .Where(type => type.IsSubclassOf(typeof(ClusterCommand)) && !type.IsAbstract)
            .Select(type => (ClusterCommand)RuntimeHelpers.GetUninitializedObject(type)),
    ];

    [Fact]
    public void EveryKindOfCommandHasALevel() => Assert.All(s_kinds, command => Assert.True(
        CommandLevels.Listed(command) is { } level &&
            (level == 0 || Ability.All.Any(ability => ability.Level == level)),
        $"give {command.GetType().Name} a level in CommandLevels, and that level an entry in Ability.All"));

    [Fact]
    public void OnlyTheCommandsOfTheFirstReleaseHaveLevelZero() =>
        Assert.Equal(15, s_kinds.Count(command => CommandLevels.Of(command) == 0));

    [Fact]
    public void EveryLevelBringsADocumentedAbility()
    {
        Assert.Equal(
            Enumerable.Range(1, ClusterRules.Level), Ability.All.Select(one => one.Level).Distinct());
        string page = File.ReadAllText(Repository.Full("docs/reference/compatibility.md"));
        Assert.All(Ability.All, one => Assert.Contains($"| {one.Level} | `{one.Name}` |", page));
    }

    [Fact]
    public void TheManualHasTheLevelOfThisRelease()
    {
        string release = Version.Parse(ProgramVersion.Text.Split('+')[0]).ToString(2);
        string page = File.ReadAllText(Repository.Full("docs/reference/compatibility.md"));
        Assert.Contains($"\n| {release} | {ClusterRules.Level} |", page);
    }

    [Fact]
    public void ACommandNamesItsLevelAndIsStillUnderstood()
    {
        Assert.DoesNotContain("level", Encoding.UTF8.GetString(CommandLevels.Encode(new RevokeToken("t"))));
        byte[] bytes = CommandLevels.Encode(new ChangeCluster(2));
        Assert.Equal(ClusterRules.SettingsLevel, CommandLevels.NamedBy(bytes));
        ClusterState after = ClusterMachine.Apply(ClusterWorld.Of(1).State, bytes).State;
        Assert.Equal((2, ClusterRules.SettingsLevel), (after.Overcommit, after.Level));
    }

    [Theory]
    [InlineData("")]
    [InlineData("[9]")]
    [InlineData("""{"level":"9"}""")]
    [InlineData("""{"level":1e99}""")]
    public void RubbishNamesNoLevel(string command) =>
        Assert.Equal(0, CommandLevels.NamedBy(Encoding.UTF8.GetBytes(command)));

    [Fact]
    public void AVoterStopsAtACommandOfALaterProgram()
    {
        int reached = 0;
        var log = new ClusterLog(new NewestState(ClusterState.Empty, level => reached = level));
        log.Publish();
        _ = Assert.Throws<InvalidDataException>(() => log.Apply(1, new ReadOnlySequence<byte>(s_future)));
        Assert.Equal(ClusterRules.Level + 1, reached);
    }

    [Fact]
    [Trait("Kind", "Integration")]
    public async Task NoCommandIsProposedWhileAVoterIsUnknown()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(3);
        TestNode leader = await cluster.LeaderAsync();
        Assert.Equal(CommandStatus.Refused, (await leader.Metadata.ProposeHereAsync(s_future)).Status);
        TestNode away = cluster.Nodes.First(node => node != leader);
        await away.StopAsync();
        Assert.Contains(
            "does not answer", (await leader.Metadata.ExecuteAsync(new ChangeCluster(2))).Problem);
        Assert.Contains(
            "does not answer", (await leader.Metadata.ExecuteHereAsync(new ChangeCluster(2))).Problem);
        Assert.Equal(0, leader.Metadata.State.Level);

        await away.StartAsync();
        _ = await leader.DoneAsync(new ChangeCluster(2));
        await away.StopAsync();
        _ = await leader.DoneAsync(new ChangeCluster(3));
    }
}
