using Ublk.Common;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Local;

/// <summary>Records without a binding. The scenario own-devices tests those of real disks.</summary>
public sealed class DeviceRecordsTests : IDisposable
{
    // No kernel gives this number out, so it has no disk.
    private const int Device = 1 << 24;

    private readonly TempDirectory _run = new();

    private DeviceRecords Records => new(_run.Root);

    [Fact]
    public void OfSeveralRecordsWithOneNumberTheNewestCounts()
    {
        Write(Records.OfVolume("first"), second: 1);
        Assert.Equal("first", Records.VolumeOf(Device));
        Write(Records.OfVolume("next"), second: 2);
        Assert.Equal("next", Records.VolumeOf(Device));
        Write(Records.OfLocal(Device), second: 3);
        Assert.Null(Records.VolumeOf(Device));
        Assert.True(Records.IsCurrent(Records.OfLocal(Device), Device));
    }

    [Fact]
    public void ABindingEndsWhenItsRecordIsReplaced()
    {
        string record = Records.OfVolume("db");
        Write(record, second: 1);
        File.WriteAllText($"{record}.diskseq", $"{File.GetLastWriteTimeUtc(record).Ticks} 7");
        Assert.Null(Records.VolumeOf(Device));
        Write(record, second: 2);
        Assert.Equal("db", Records.VolumeOf(Device));
    }

    public void Dispose() => _run.Dispose();

    private static void Write(string record, int second)
    {
        _ = Directory.CreateDirectory(Path.GetDirectoryName(record)!);
        File.WriteAllText(record, $"{Device}");
        File.SetLastWriteTimeUtc(record, DateTime.UnixEpoch.AddSeconds(second));
    }
}
