using Ublk.Common;
using Ublk.Uring.Native;

namespace Ublk.Node.Hosting;

/// <summary>
/// Checks the disk under a directory: whether it is persistent, whether durable writes take a plausible time,
/// and how fast they are. Uses a temporary file.
/// </summary>
internal static class DiskProbe
{
    /// <summary>Name of the check that the directory is on a disk at all.</summary>
    public const string Filesystem = "filesystem";

    /// <summary>What that check says of a tmpfs. The records of added disks have these words.</summary>
    public const string InMemory = "in memory, lost at the next reboot";

    private const int BlockBytes = 4096;
    private const int FileBytes = 16 << 20;
    private const int Writes = 200;
    private const int FewestWrites = 10;
    private const int LongBytes = 1 << 20;

    /// <summary>Flash needs longer than this to persist a page, so a faster write was not durable.</summary>
    private const double ImpossibleUs = 8;

    /// <summary>Above this latency, every cold write and every flush is noticeably slow.</summary>
    private const double SlowUs = 20_000;

    private const long LittleBytes = 1L << 30;

    // A slow card would take minutes for all the writes.
    private static readonly TimeSpan s_measureLimit = TimeSpan.FromSeconds(2);

    /// <summary>Refuses a new disk that loses data at a reboot, a power cut or an upgrade.</summary>
    /// <param name="checks">The results of <see cref="Run"/>.</param>
    public static void RequireLasting(
        string directory, IReadOnlyList<CheckReport> checks, NodeSettings settings)
    {
        if (settings.Volatile == OnOff.On)
        {
            return;
        }

        if (checks.FirstOrDefault(
            check => check is { Result: CheckReport.Failed, Name: Filesystem or DiskRules.FlushCheck })
            is { } failed)
        {
            throw CommandException.Unchanged($"{directory} would lose data ({failed.Detail})",
                $"{failed.Advice}; to accept it, turn the daemon's setting 'volatile' on");
        }

        ContainerLayer.RequireOutside(directory, "the directory");
    }

    /// <summary>Runs the checks, which take a second or two.</summary>
    /// <param name="directory">The directory that will hold volumes.</param>
    /// <exception cref="CommandException">There is no such directory, or it cannot be used.</exception>
    public static IReadOnlyList<CheckReport> Run(string directory, TimeProvider time)
    {
        string path = Path.Combine(directory, $".qublk-probe-{Environment.ProcessId}");
        try
        {
            var drive = new DriveInfo(Path.GetFullPath(directory));
            DiskPath? way;
            using (FileStream file = File.Create(path))
            {
                way = DiskPath.Of(file);
                file.Write(new byte[FileBytes]);
                file.Flush(flushToDisk: true);
            }

            return [FileSystem(drive), Room(drive), .. Speed(path, way, time)];
        }
        catch (Exception failure) when (failure is DirectoryNotFoundException or DriveNotFoundException)
        {
            throw new CommandException(ExitCode.NotFound, $"there is no directory {directory}");
        }
        catch (IOException full) when (full.HResult is Errno.ENOSPC or Errno.EDQUOT)
        {
            throw new CommandException(ExitCode.Failure,
                $"the disk of {directory} is full: its check needs {Sizes.Format(FileBytes)}",
                "free some space, or choose another directory");
        }
        catch (SystemCallException failure)
        {
            throw new CommandException(
                ExitCode.Failure, $"the disk of {directory} cannot be checked: {failure.Message}");
        }
        finally
        {
            if (File.Exists(path))
            {
                File.Delete(path);
            }
        }
    }

    /// <summary>The checks in one line.</summary>
    public static string Summary(IEnumerable<CheckReport> checks) =>
        string.Join("; ", checks.Select(check => $"{check.Name}: {check.Detail}"));

    public static bool IsInMemory(DriveInfo drive) => MountInfo.Of(drive.Name) is { IsInMemory: true };

    private static CheckReport FileSystem(DriveInfo drive) =>
        IsInMemory(drive)
            ? new(Filesystem, CheckReport.Failed,
                $"{drive.DriveFormat}: {InMemory}",
                "choose a directory on a disk")
            : new(Filesystem, CheckReport.Ok, drive.DriveFormat, null);

    private static CheckReport Room(DriveInfo drive)
    {
        long free = drive.AvailableFreeSpace;
        return free >= LittleBytes ? new("room", CheckReport.Ok, Sizes.Format(free), null)
            : new("room", CheckReport.Warning, $"only {Sizes.Format(free)}",
                "volumes need free space for their data");
    }

    private static IEnumerable<CheckReport> Speed(string path, DiskPath? way, TimeProvider time)
    {
        using FileHandle file = FileHandle.Open(path, FileAccess.ReadWrite);
        double[] plain = Measure(file, isDurable: false, time);
        double[] durable = Measure(file, isDurable: true, time);
        double median = durable[durable.Length / 2], slowest = durable[durable.Length * 99 / 100];
        double cached = plain[plain.Length / 2];
        string detail = $"4 KiB in {median:0} us, 99 of 100 within {slowest:0} us " +
            $"({cached:0.0} us without waiting for the disk)";
        if (median - cached < ImpossibleUs)
        {
            yield return new("durable writes", CheckReport.Warning, detail,
                "no disk is so fast: a cache probably acknowledges writes before they are durable. Check " +
                "the cache mode of the virtual machine's disk, and any write-back caches without a battery");
        }
        else if (slowest > SlowUs)
        {
            yield return new("durable writes", CheckReport.Warning, detail,
                "flushes of a volume wait for the slowest replica of its quorum; use a faster disk");
        }
        else
        {
            yield return new("durable writes", CheckReport.Ok, detail, null);
        }

        yield return new("long writes", CheckReport.Ok, $"{LongWrites(file, time):0} MiB/s, durable", null);
        yield return DiskRules.Flushes(way, median, Path.GetDirectoryName(path)!);
        yield return DiskRules.Votes(median, slowest);
    }

    // Sorted latencies in microseconds. The blocks were written earlier, so allocation is not measured.
    private static double[] Measure(FileHandle file, bool isDurable, TimeProvider time)
    {
        byte[] block = new byte[BlockBytes];
        var spent = new List<double>();
        long first = time.GetTimestamp();
        for (int i = 0; i < Writes && (i < FewestWrites || time.GetElapsedTime(first) < s_measureLimit); i++)
        {
            block[0] = (byte)i;

            // Scatters the writes: 7919 is a prime.
            long at = i * 7919L % (FileBytes / BlockBytes) * BlockBytes;
            long begun = time.GetTimestamp();
            Check(file.WriteAt(block, at));
            Check(isDurable ? file.Sync() : 0);
            spent.Add(time.GetElapsedTime(begun).TotalMicroseconds);
        }

        return [.. spent.Order()];
    }

    private static double LongWrites(FileHandle file, TimeProvider time)
    {
        byte[] piece = new byte[LongBytes];
        long begun = time.GetTimestamp();
        for (int at = 0; at < FileBytes; at += LongBytes)
        {
            Check(file.WriteAt(piece, at));
        }

        Check(file.Sync());
        return FileBytes / (double)LongBytes / time.GetElapsedTime(begun).TotalSeconds;
    }

    private static void Check(int result)
    {
        if (result < 0)
        {
            throw new SystemCallException("write the probe", result);
        }
    }
}
