using Ublk.Local;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using Ublk.Tests.Unit.Uring;
using Ublk.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Runtime;

/// <summary>Some or all replicas of a mirror are put back, while their live pages stay.</summary>
public sealed class MirrorRollbackTests : IDisposable
{
    private readonly LocalVolume _volume = new(sizeBytes: 2 << 20);
    private readonly Random _random = new(1);

    private LocalVolumeOptions Accepting => _volume.Options with { AcceptsRollback = true };

    public void Dispose() => _volume.Dispose();

    // The operator may have replaced some before noticing that all are old.
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public void TheWholeSetOpensOnceAccepted(int replaced)
    {
        Backup backup = Work();
        _ = Work();
        Restore(backup, 0, 1, 2);
        for (int place = 0; place < replaced; place++)
        {
            _volume.Format(place, ImageContent.Replacement, isImageMade: true);
        }

        Accept(backup);
    }

    [Fact]
    public void ALaterBackupIsRecognisedAfterAnEarlierOneWasServed()
    {
        Backup first = Work();
        _ = Work();
        Backup last = Work();
        Restore(first, 0, 1, 2);
        Accept(first);
        Restore(last, 0, 1, 2);
        Accept(last);
    }

    [Fact]
    public void AReplicaThatWasAwayDoesNotPassForTheNewest()
    {
        _ = Work();
        File.Move(_volume.Images[0], _volume.Images[0] + ".away");
        Backup backup = Work();
        _ = Work();
        File.Move(_volume.Images[0] + ".away", _volume.Images[0]);
        Restore(backup, 1, 2);
        Accept(backup);
    }

    [Fact]
    public void NewerDataIsNeverGivenUp()
    {
        Backup backup = Work();
        _ = Work();
        Restore(backup, 0);
        using (LocalVolumeFiles files = LocalVolumeFiles.Open(Accepting))
        {
            Assert.Null(files.Replicas[0]);
        }

        Restore(backup, 1);
        Refuse(Accepting, ReplicaStoreError.Damaged, "1 of 3 replicas can be opened");
        Refuse(Accepting with { Images = _volume.Images[..2] }, ReplicaStoreError.WrongReplica, "name all");
        File.Delete(_volume.Images[2]);
        Refuse(Accepting, ReplicaStoreError.Damaged, "The others may have newer data");
    }

    [Fact]
    public void ACopyDoesNotTakeThePagesOfAMirrorThatIsServed()
    {
        foreach ((string path, byte[] bytes) in Work().Files)
        {
            File.WriteAllBytes(CopyOf(path), bytes);
        }

        _volume.Start().UntilInSync();
        BlockImageException refusal = Assert.Throws<BlockImageException>(
            () => LocalVolumeFiles.Open(Accepting with { Images = [.. _volume.Images.Select(CopyOf)] }));
        Assert.Equal(BlockImageError.Busy, refusal.Error);
        Assert.Contains("is a copy of a replica that is being served", refusal.Message);

        static string CopyOf(string path) =>
            Path.Combine(Path.GetDirectoryName(path)!, $"copy-{Path.GetFileName(path)}");
    }

    [Fact]
    public void AWaitingDeviceIsNotRolledBackUnderItsUsers()
    {
        Backup backup = Work();
        _ = Work();
        Restore(backup, 0, 1, 2);
        var options = new LocalOptions { Images = _volume.Images, AcceptsRollback = true, TakenOverId = 4 };
        var run = new RunDirectory(Path.GetDirectoryName(_volume.LiveDirectory));
        Task start =
            LocalMirror.StartAsync(options, _volume.Loop, run, 8, TimeSpan.Zero, TimeProvider.System);
        _volume.Loop.Until(() => start.IsCompleted);
        Assert.Contains("local detach --force 4", start.Exception?.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void ReplacementsWaitForTheReplicaWithTheData()
    {
        _volume.Format(0, ImageContent.Replacement);
        _volume.Format(1, ImageContent.Replacement);
        File.Delete(_volume.Images[2]);
        Refuse(_volume.Options, ReplicaStoreError.Missing, "are replacements");
        Refuse(_volume.Options, ReplicaStoreError.Missing, $"--replacement --overwrite {_volume.Images[2]}");
    }

    private static void Refuse(LocalVolumeOptions options, ReplicaStoreError error, string words)
    {
        var refused = Assert.Throws<ReplicaStoreException>(() => LocalVolumeFiles.Open(options));
        Assert.Contains(words, refused.Message, StringComparison.Ordinal);
        Assert.Equal(error, refused.Error);
    }

    private static string[] FilesOf(string image) => [image, ReplicaFormat.MetadataPath(image)];

    private Backup Work()
    {
        _volume.Start();
        for (int place = 0; place < _volume.Images.Length; place++)
        {
            if (File.Exists(_volume.Images[place]))
            {
                _volume.UntilStage(place, ReplicaStage.InSync);
            }
        }

        _volume.Work(_random, 8);
        _volume.Stop();
        return new Backup([.. _volume.Model], _volume.Images.Where(File.Exists).SelectMany(FilesOf)
            .ToDictionary(path => path, TestFiles.Bytes, StringComparer.Ordinal));
    }

    private void Restore(Backup backup, params int[] places)
    {
        foreach (string path in places.SelectMany(place => FilesOf(_volume.Images[place])))
        {
            File.WriteAllBytes(path, backup.Files[path]);
        }
    }

    private void Accept(Backup backup)
    {
        Refuse(_volume.Options, ReplicaStoreError.RolledBack, "the whole mirror");
        backup.Model.CopyTo(_volume.Model, 0);
        _volume.Start(options: Accepting).CheckAll();
        _volume.UntilInSync();
        _volume.Stop();
        _volume.AssertIdentical();
        LocalVolumeFiles.Open(_volume.Options).Dispose();
    }

    private sealed record Backup(byte[] Model, Dictionary<string, byte[]> Files);
}
