using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>A volume's policies and its name in the cluster's state.</summary>
public sealed class PolicyCommandTests
{
    private const long DayMs = 86_400_000;

    private readonly ClusterWorld _world = ClusterWorld.WithVolume();

    private string Stored => JsonSerializer.Serialize(_world.State, MetadataJson.Default.ClusterState);

    [Fact]
    public void PoliciesAreStoredOnlyIfThereAreAny()
    {
        Assert.DoesNotMatch("(?i)policies|level", Stored);
        var all = new VolumePolicies
        {
            Goal = new(5, 3) { RequiresDomains = true }, Local = LocalPolicy.Follow, Scrub = new(60, 5, 7),
            Limits = new(100, 1L << 30, 9), IsProtected = true,
        };
        var labels = new Dictionary<string, string>(StringComparer.Ordinal) { ["a.io/Tier"] = "x" };
        Set(new LabelChange { Labels = labels }.ApplyTo(all));
        VolumePolicies read =
            JsonSerializer.Deserialize(Stored, MetadataJson.Default.ClusterState)!.Volume("v")!.Policies;
        Assert.Equal((all, "x"), (read with { Labels = null }, read.LabelOf("a.io/Tier")));
        Set(new VolumePolicies());
        Assert.DoesNotContain("policies", Stored, StringComparison.Ordinal);
    }

    [Fact]
    public void InvalidPoliciesAreRefused() => Assert.All(
        (VolumePolicies[])
        [
            new() { Goal = new(8, 1) }, new() { Goal = new(2, 3) }, new() { Scrub = new(9, 0, null) },
            new() { Limits = new(-1, 0, 0) }, new() { Limits = new(0, 1, 0) },
            new() { Limits = new(0, 0, 3601) },
            new() { Local = (LocalPolicy)7 },
            new() { Labels = new Dictionary<string, string>(StringComparer.Ordinal) { ["a"] = null! } },
        ],
        wrong => Assert.Equal(
            CommandStatus.Invalid, _world.Try(new SetPolicies("v", _world.V.Version, wrong)).Status));

    [Fact]
    public void AProtectedVolumeIsNotDeleted()
    {
        ChangeVolume Deletion() => new("v", _world.V.Version) { Standing = VolumeStanding.Deleting };
        Set(new() { IsProtected = true });
        _world.Not(CommandStatus.Refused, "qublk volume unprotect v", Deletion());
        Set(null);
        _world.Done(Deletion());
        _world.Not(CommandStatus.Refused, "deleted",
            new SetPolicies("v", _world.V.Version, new() { IsProtected = true }));
    }

    [Fact]
    public void OnlyAVolumeThatNobodyUsesIsRenamed()
    {
        RenameVolume To(string name) => new("v", _world.V.Version, name);
        _world.Done(ClusterWorld.Volume("m", 1));
        _world.Not(CommandStatus.Exists, "already exists", To("m"));
        _world.Not(CommandStatus.Invalid, "not a valid name", To("M"));
        ulong epoch = _world.Done(new AttachVolume("v", 1, 5, 0, 0)).Epoch;
        _world.Not(CommandStatus.Refused, "detach it first", To("a"));
        _world.Done(new DetachVolume("v", epoch));
        uint job = _world.Done(new BeginJob(JobRecord.CatchUp(_world.V))).Number;
        _world.Not(CommandStatus.Refused, $"qublk job {job}", To("a"));
        _world.Done(new EndJobStep(job, 0, "done", 0));
        VolumeRecord before = _world.V;
        _world.Done(To("a"));
        Assert.Equal(before with { Name = "a", Version = _world.State.Revision }, _world.State.Volumes[0]);
        Assert.Equal(2, _world.State.Volumes.Count);
    }

    [Fact]
    public void ScrubsAreSpreadOverTheirPeriodAndComeOnceInEach()
    {
        var weekly = new ScrubSchedule(7 * 86_400, SinceMs: 100 * DayMs, null);
        string[] ids = [.. Enumerable.Range(0, 70).Select(one => ClusterWorld.Hash($"{one}")[..32])];
        Assert.Equal(
            Enumerable.Range(100, 7),
            ids.Select(id => (int)(weekly.DueMs(id, 100 * DayMs)! / DayMs)).Distinct().Order());
        long due = weekly.DueMs(ids[0], 100 * DayMs)!.Value;
        Assert.False(weekly.IsOverdue(ids[0], due + DayMs));
        Assert.True(weekly.IsOverdue(ids[0], due + DayMs + 1));
        Assert.Equal(due + (7 * DayMs), (weekly with { LastMs = due + 5000 }).DueMs(ids[0], due + 6000));
        Assert.True((weekly with { LastMs = due + (900 * DayMs) }).DueMs(ids[0], due) <= due);
    }

    private void Set(VolumePolicies? policies) =>
        _world.Done(new SetPolicies("v", _world.V.Version, policies));
}
