using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Explain;
using Xunit;

namespace Ublk.Tests.Unit.Snapshots;

public sealed class SnapshotCopiesTests
{
    private static readonly VolumeRecord s_volume = FactsBuilder.Healthy.Facts.Record;

    [Fact]
    public void ARollbackNeedsItsSourceAndAFailedOneItsUndo()
    {
        var restore = new RestoreRecord("1", new(s_volume.Id, "source"), "db@source") { Undo = "undo" };
        Assert.Empty(Indispensable(null));
        Assert.Equal("source", Assert.Single(Indispensable(restore)));
        Assert.Equal("undo", Assert.Single(Indispensable(restore with { Problem = "damaged source" })));
    }

    private static IEnumerable<string> Indispensable(RestoreRecord? restore) =>
        ((string[])["source", "undo", "other"]).Where(name => new SnapshotRecord
        {
            Id = name, Name = name, TakenAt = default, SizeBytes = 0, Mark = "", Digest = "", Copies = [],
        }.IsIndispensable(s_volume with { Restore = restore }, standby: null));
}
