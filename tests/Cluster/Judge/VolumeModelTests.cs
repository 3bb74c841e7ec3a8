using Xunit;

namespace Ublk.Tests.Cluster.Judge;

/// <summary>The judge's model objects to what the promises forbid, and to nothing else.</summary>
public sealed class VolumeModelTests
{
    private static readonly byte[] s_zeros = new byte[BlockRecord.Bytes];

    private readonly VolumeModel _model = new();

    [Fact]
    public void AWriteMayGoOnlyUntilItIsAcknowledgedOrRead()
    {
        byte[] first = Write(), unanswered = _model.Begin(0).Bytes;
        Assert.Contains("acknowledged", _model.Check(s_zeros));
        Assert.Null(_model.CheckRead(0, first));
        Assert.Null(_model.CheckRead(0, unanswered));
        Assert.Contains("or read", _model.CheckRead(0, first));
        Assert.Contains("foreign", _model.Check(new VolumeModel().Begin(0).Bytes));
    }

    [Fact]
    public void OnlyWritesThatACutHasOutdatedAreForgotten()
    {
        byte[] outdated = Write(), unanswered = _model.Begin(0).Bytes, kept = Write();
        Func<VolumeModel> cut = _model.BeginCut();
        byte[] later = Write();
        _model.Forget(cut());
        Assert.All([unanswered, kept, later], bytes => Assert.Null(cut().Check(bytes)));
        Assert.Contains("foreign", cut().Check(outdated));
    }

    [Fact]
    public void AFlushAfterAPowerCutVouchesForItsOwnConnection()
    {
        byte[] flushed = Write(isFlushed: true);
        _ = Write();
        _model.Doubt();
        _model.Connect();
        _model.BeginFlush()();
        Assert.Null(_model.Check(flushed));
        Assert.Contains("was flushed", _model.Check(s_zeros));
        _ = Write();
        Assert.Null(_model.Check(flushed));
        _model.BeginFlush()();
        Assert.Contains("was flushed", _model.Check(flushed));
    }

    [Fact]
    public void ALossTakesNothingThatIsLeftOnADisk()
    {
        byte[] older = Write(isFlushed: true);
        _ = Write(isFlushed: true);
        Assert.NotNull(_model.CheckCopies(() => [older, s_zeros]));
        _model.Doubt(isForfeited: true);
        _model.Salvage([older, s_zeros]);
        Assert.Null(_model.CheckCopies(() => [older, s_zeros]));
        Assert.NotNull(_model.CheckCopies(() => [s_zeros]));
        Assert.Null(_model.Check(s_zeros));
        _model.Accept([older]);
        Assert.NotNull(_model.Check(s_zeros));
    }

    [Fact]
    public void ACutHoldsWhatCameBeforeItAndNothingFromAfterIt()
    {
        byte[] before = Write();
        Func<VolumeModel> end = _model.BeginCut();
        byte[] during = Write();
        VolumeModel cut = end();
        Assert.All([before, during], bytes => Assert.Null(cut.Check(bytes)));
        Assert.All([s_zeros, Write(), []], bytes => Assert.NotNull(cut.Check(bytes)));
    }

    [Fact]
    public void ARollbackWithoutAnAnswerIsWholeOrAbsent()
    {
        byte[][] old = [Write(), Write(block: 1)];
        VolumeModel snapshot = _model.BeginCut()();
        byte[][] later = [Write(), Write(block: 1)];
        _model.BeginRollback(snapshot);
        Assert.Null(_model.Check([.. old[0], .. old[1]]));
        Assert.Null(_model.Check([.. later[0], .. later[1]]));
        Assert.Contains("without its rollback", _model.Check([.. old[0], .. later[1]]));
        _model.Audited([.. old[0], .. old[1]]);
        Assert.Contains("rolled back", _model.Check([.. later[0], .. later[1]]));
    }

    [Fact]
    public void OnlyALossUndoesAConfirmedRollback()
    {
        byte[] old = Write();
        VolumeModel snapshot = _model.BeginCut()();
        byte[] later = Write(isFlushed: true);
        _model.BeginRollback(snapshot);
        _model.EndRollback();
        _model.Doubt();
        Assert.Null(_model.Check(old));
        Assert.All([later, s_zeros], bytes => Assert.NotNull(_model.Check(bytes)));
        _model.Doubt(isForfeited: true);
        _model.Accept([later]);
        Assert.All([later, old], bytes => Assert.Null(_model.Check(bytes)));
    }

    private byte[] Write(bool isFlushed = false, int block = 0)
    {
        (ulong stamp, byte[] bytes) = _model.Begin(block);
        _model.Acknowledge(block, stamp);
        (isFlushed ? _model.BeginFlush() : null)?.Invoke();
        return bytes;
    }
}
