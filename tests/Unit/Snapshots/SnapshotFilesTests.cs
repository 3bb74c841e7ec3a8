using Ublk.ControlPlane.Contracts;
using Ublk.Node.Snapshots.Storage;
using Xunit;

namespace Ublk.Tests.Unit.Snapshots;

public sealed class SnapshotFilesTests : IDisposable
{
    // As the first release with snapshots wrote it.
    private const string Format1 = """
        {"format":1,"volume":"db","replica":{"volume":"0a","replica":2},"name":"one",
        "takenAt":"2026-12-27T04:00:00+00:00","sizeBytes":4096,"mark":"0b","method":"Reflink",
        "consistency":"Frozen","isScheduled":true,"group":["db","log"]}
        """;

    private readonly DirectoryInfo _root = Directory.CreateTempSubdirectory("ublk-snap-");
    private readonly SnapshotFiles _files;

    public SnapshotFilesTests()
    {
        _files = new SnapshotFiles(Path.Combine(_root.FullName, "db.img.snap"), new string('a', 32));
        _files.MakeFolder();
    }

    public void Dispose() => _root.Delete(recursive: true);

    [Fact]
    public void TheFirstFormatIsReadAndWritten()
    {
        Assert.Null(_files.Read());
        File.WriteAllText(_files.Record, Format1);
        CopyRecord record = _files.Read()!;
        Assert.Equal(
            ("db@one", new ReplicaName("0a", 2), SnapshotMethod.Reflink, SnapshotConsistency.Frozen),
            ($"{record}", record.Replica, record.Method, record.Consistency));
        File.Delete(_files.Record);
        _files.Write(record);
        Assert.Equal(Format1.ReplaceLineEndings(""), File.ReadAllText(_files.Record));
    }

    [Theory]
    [InlineData("\"format\":1", "\"format\":2", "format 2")]
    [InlineData("\"format\":1", "\"format\":\"1\"", "damaged")]
    [InlineData("\"format\":1,", "", "damaged")]
    [InlineData("\"name\":\"one\"", "\"name\":null", "damaged")]
    [InlineData("\"sizeBytes\":4096,", "", "damaged")]
    [InlineData("]}", "", "damaged")]
    public void ARecordThatIsNotUnderstoodIsRefused(string right, string wrong, string expected)
    {
        File.WriteAllText(_files.Record, Format1.Replace(right, wrong, StringComparison.Ordinal));
        Assert.Contains(expected, Assert.Throws<IOException>(_files.Read).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void ASnapshotIsDeletedAloneAndAStrangersFileNever()
    {
        SnapshotFiles other = _files with { Id = new string('b', 32) };
        string stranger = Path.Combine(_files.Folder, "notes.txt");
        foreach (string file in (string[])[_files.Record, _files.Record + ".new", other.Versions, stranger])
        {
            File.WriteAllText(file, "x");
        }

        using FileStream image = File.Open(
            _files.Image, FileMode.Create, FileAccess.Write, FileShare.ReadWrite | FileShare.Delete);
        image.SetLength(600 << 20);
        _files.Delete();
        Assert.Equal(600 << 20, RandomAccess.GetLength(image.SafeFileHandle));
        Assert.Equal([other], SnapshotFiles.In(_files.Folder));
        SnapshotFiles.DeleteAll(_files.Folder);
        Assert.Equal([stranger], Directory.GetFiles(_files.Folder));
        File.Delete(stranger);
        SnapshotFiles.DeleteAll(_files.Folder);
        Assert.Empty(_root.GetFileSystemInfos());
    }
}
