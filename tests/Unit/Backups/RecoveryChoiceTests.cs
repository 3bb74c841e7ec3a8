using Ublk.Backups;
using Ublk.Cli.Backup;
using Ublk.Cli.Backup.Recovery;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;
using Xunit;
using static Ublk.Tests.Unit.Backups.ChangingVolume;

namespace Ublk.Tests.Unit.Backups;

/// <summary>Which backups a recovery takes. Run N is on day N of March.</summary>
public sealed class RecoveryChoiceTests : IAsyncLifetime
{
    private readonly Dictionary<string, string> _begun = new(StringComparer.Ordinal);
    private TestRepository _repository = null!;
    private int _seed;

    public async ValueTask InitializeAsync() => _repository = await TestRepository.MakeAsync();

    public ValueTask DisposeAsync()
    {
        _repository.Dispose();
        return ValueTask.CompletedTask;
    }

    [Theory]
    [InlineData("db log")]
    [InlineData("db")]
    public async Task ADeletedMemberHoldsNobodyBack(string living)
    {
        string[] first = await RunAsync($"{living} web", listed: $"{living} web");
        await RunAsync(living, listed: living);
        string expected = $"{living.Replace(" ", "/2 ", StringComparison.Ordinal)}/2 web/1";
        Assert.Contains("--except web", (await ChooseAsync(expected)).Notes[0]);

        _begun["web"] = first[^1];
        await ChooseAsync(expected);
    }

    [Fact]
    public async Task AMemberWhoseBackupHasFailedIsNotPassedOffAsOfTheSameMoment()
    {
        string[] both = await RunAsync("db log", listed: "db log");
        await RunAsync("db", listed: "db log");
        await RefusesAsync($"name {both[0]} alone", "--except log");
        await ChooseAsync("db/1 log/1", before: "db/20250302T000000.000Z");
    }

    [Fact]
    public async Task TheVolumesOfASchedulesMomentsAreToldApart()
    {
        await RunAsync("db", listed: "");
        await RunAsync("log", listed: "");
        Assert.Contains("not of one moment", Assert.Single((await ChooseAsync("db/1 log/2")).Notes));
    }

    [Fact]
    public async Task OneOfTwoClustersMustBeNamed()
    {
        await RunAsync("db", cluster: null);
        await RunAsync("db", cluster: "aa");
        await RunAsync("db mail", cluster: "bb", firstId: 50);
        await RefusesAsync("--from-cluster aa: volume db", "--from-cluster bb: volumes db and mail");
        Assert.Contains("volume mail", Assert.Single((await ChooseAsync("db/2", cluster: "a")).Notes));
        await ChooseAsync("db/1", cluster: "aa", before: "db/20250302T000000.000Z");
        await ChooseAsync("", cluster: "cc");
    }

    [Theory]
    [InlineData("aa", "db/2")]
    [InlineData(null, "")]
    public async Task ANameOfTwoVolumesIsTakenOnlyWithinAKnownCluster(string? cluster, string expected)
    {
        string[] older = await RunAsync("db", cluster: cluster);
        await RunAsync("db", cluster: cluster, firstId: 50);
        RecoveryChoice choice = await ChooseAsync(expected);
        Assert.Equal(cluster is null, choice.Lost is ["db"]);
        Assert.Contains(older[0], Assert.Single(choice.Notes));
        _begun["db"] = older[0];
        await ChooseAsync("db/1");
    }

    [Fact]
    public async Task DamageThatShowsHalfwayLeadsToAnOlderGroup()
    {
        await RunAsync("db log");
        string[] old = _repository.Packs, newest = await RunAsync("db log");
        foreach (string pack in _repository.Packs.Except(old, StringComparer.Ordinal)
            .Where(pack => new FileInfo(pack).Length > 4096))
        {
            TestRepository.Rot(pack);
        }

        (await _repository.AskAsync("restore", "log", _repository.PathOf("out"))).Is(7);
        _begun["db"] = newest[0];
        Assert.Contains("'qublk volume rename db db-old'", (await ChooseAsync("")).Notes[^1]);
        _begun.Clear();
        await ChooseAsync("db/1 log/1");
    }

    /// <param name="listed">The volumes that its schedule lists; null for a run by hand.</param>
    private async Task<string[]> RunAsync(
        string volumes, string? listed = null, string? cluster = "aa", uint firstId = 0)
    {
        BackupScheduleSettings nightly = new() { Repository = "/r", At = "02:00" };
        string? policies = listed is null ? null
            : new BackedUpPolicies([new() { Name = "app", Volumes = listed.Split(' '), Backups = nightly }])
                .ToText();
        _repository.Describe = source => source with { Cluster = cluster, Policies = policies };
        IReadOnlyList<RunReport> reports = await _repository.RunAsync(
        [
            .. volumes.Split(' ').Select(name => (name,
                (IFrozenImage)new ChangingVolume(Mebibyte)
                {
                    Id = firstId + name[0], History = (ulong)++_seed,
                }.Write(0, 8192, _seed), listed is null ? null : new BackupOwner($"{name}/app", []))),
        ]);
        return [.. reports.Select(report => report.Backup)];
    }

    private async Task<RecoveryChoice> ChooseAsync(
        string expected, string? cluster = null, string? before = null)
    {
        using BackupRepository open = await _repository.OpenAsync();
        var catalog = await BackupCatalog.ReadAsync(open, BackupNames.TimeOf(before ?? ""), default);
        var choice = new RecoveryChoice(
            open, new BackupNeeds(open, await open.StockAsync(default)),
            cluster is null ? catalog : catalog.Only(cluster, _begun.Values),
            new(TimeProvider.System, default), default) { Except = [], Begun = _begun, Suffix = "" };
        await choice.ChooseAsync(selector: null);
        Assert.Equal(
            expected,
            string.Join(' ', choice.Chosen.Select(one => $"{one.Source.Volume}/{one.Source.TakenAt.Day}")));
        return choice;
    }

    private async Task RefusesAsync(params string[] words)
    {
        string message = (await Assert.ThrowsAsync<CommandException>(() => ChooseAsync(""))).Message;
        Assert.All(words, word => Assert.Contains(word, message, StringComparison.Ordinal));
    }
}
