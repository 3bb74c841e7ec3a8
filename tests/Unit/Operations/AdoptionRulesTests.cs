using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;
using Ublk.Node.Replicas;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Operations;

/// <summary>Node c has had the numbers 3, 4 and 5, and only the first has added its disk.</summary>
public sealed class AdoptionRulesTests
{
    private readonly ClusterWorld _world = ClusterWorld.WithVolume();

    public AdoptionRulesTests()
    {
        _world.Done(
            new SetDisks(3, _world.State.Node(3)!.Version, [.. DiskRecord.Usual, new("big", "/old")]));
        _world.Done(new AddReplica("v", _world.Version("v"), new(3, new string('7', 32)) { Disk = "big" }));
        foreach (string key in new[] { "second", "third" })
        {
            var admit = new AdmitNode(
                "t", ClusterWorld.Hash("secret"), 1, ClusterWorld.Candidate(key) with { Name = "c" });
            _world.Done(new ReplaceNode(admit, []) { InheritsDisks = true });
        }
    }

    private NodeRecord Heir => _world.State.Node(5)!;

    [Fact]
    public void OnlyTheReplicasOfAddedDisksAreInherited()
    {
        Assert.Equal([1u, 2u, 3u, 5u], _world.State.Volume("v")!.Replicas.Select(one => one.Node));
        Assert.Equal([false, true], Heir.Disks.Select(disk => disk.AwaitsAdoption));
    }

    [Fact]
    public void APathChangesOnlyAtTheLevelThatKnowsIt()
    {
        var set = new SetDisks(5, Heir.Version, [new("big", "/new")]);
        _world.Not(CommandStatus.Refused, "has a replica of volume v", set);
        _world.Done(set with { Moved = "big" });
    }

    [Theory]
    [InlineData(2, false)]
    [InlineData(3, true)]
    [InlineData(4, true)]
    [InlineData(5, true)]
    public void ANodeTakesOnlyItsOwnFoldersAndThoseOfItsPredecessors(uint node, bool isTaken) =>
        Assert.Equal(isTaken, Choose(name: null, isMissing: true, Folder(node)) is not null);

    [Fact]
    public void NoGuessIsMadeBetweenTwoCopies()
    {
        Assert.Throws<CommandException>(() => Choose(name: null, isMissing: true, Folder(3), Folder(4)));
        Assert.Throws<CommandException>(() => Choose(name: null, isMissing: false, Folder(3)));
    }

    [Fact]
    public void AnEmptyFolderDoesNotKeepAFilesystemFromBecomingAnotherDisk()
    {
        DiskFolder empty = Folder(3) with { HasImages = false };
        Assert.Equal(empty, Choose(name: null, isMissing: true, empty));
        Assert.Null(Choose("other", isMissing: true, empty));
        Assert.Null(Choose(name: null, isMissing: false, empty));
    }

    private static DiskFolder Folder(uint node) => new($"/new/qublk-{node}", node, "big", HasImages: true);

    private DiskFolder? Choose(string? name, bool isMissing, params DiskFolder[] folders) =>
        AdoptionRules.Choose(_world.State, Heir, folders, name, _ => isMissing);
}
