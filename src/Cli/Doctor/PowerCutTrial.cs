using System.Globalization;
using System.Runtime.InteropServices;
using Ublk.Common;
using Ublk.ControlPlane.Identity;
using Ublk.Node.Hosting;
using Ublk.Uring.Native;

namespace Ublk.Cli.Doctor;

/// <summary>
/// Tests a disk with a real power cut. Numbered writes go round a file, and each number is printed once the
/// disk has called its write durable. The operator's screen is the record that the disk cannot forget.
/// </summary>
internal static class PowerCutTrial
{
    /// <summary>Writes until one replaces the first.</summary>
    public const int Blocks = 1024;

    private const int BlockBytes = 4096;

    // A terminal keeps up with this, so the last number on it is close to the last write.
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(10);

    /// <summary>Writes until the power is cut. If it is cancelled instead, it removes its file.</summary>
    public static async Task<int> WriteAsync(string directory, Output output, CancellationToken ended)
    {
        string path = PathIn(directory);
        if (File.Exists(path))
        {
            throw new CommandException(ExitCode.Busy,
                $"{path} is from an earlier test",
                "check it with --after-power-cut NUMBER, or delete it");
        }

        await File.WriteAllBytesAsync(path, new byte[Blocks * BlockBytes], CancellationToken.None);
        using (FileHandle file = FileHandle.Open(path, FileAccess.ReadWrite))
        {
            Require(file.SyncFilesystem(), path);
            output.Remark("Cut this host's power while numbers appear. Then run, with the last of them: " +
                $"qublk doctor --data {directory} --after-power-cut NUMBER");
            for (long number = 1; !ended.IsCancellationRequested; number++)
            {
                Require(file.WriteAt(BlockOf(number), number % Blocks * BlockBytes), path);
                Require(file.Sync(), path);
                output.Text(number.ToString(CultureInfo.InvariantCulture));
                await Task.Delay(s_pause, TimeProvider.System, ended)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }

        File.Delete(path);
        throw new CommandException(ExitCode.Failure, "stopped before the power was cut; nothing was tested");
    }

    /// <summary>Checks the file after the power cut, and removes it if the disk has kept its word.</summary>
    /// <param name="last">The last number that was printed.</param>
    public static CheckReport Check(string directory, long last)
    {
        if (last < 1)
        {
            throw new CommandException(ExitCode.Usage, "give the last number that was printed, 1 or more");
        }

        string path = PathIn(directory);
        if (!File.Exists(path))
        {
            throw new CommandException(ExitCode.NotFound,
                $"there is no {path}: if --power-cut has printed numbers for this directory, the disk has " +
                "lost the whole file, although it had reported the writes as durable");
        }

        int lost = Lost(File.ReadAllBytes(path), last);
        if (lost > 0)
        {
            return new("power cut", CheckReport.Failed,
                $"{lost} of the last {Math.Min(last, Blocks)} durable writes up to number {last} are lost",
                $"if that number is right, use this disk for no node; delete {path} before another test");
        }

        File.Delete(path);
        return new("power cut", CheckReport.Ok,
            $"the disk has every write up to number {last}; a cache may be empty by chance, so repeat this",
            null);
    }

    /// <summary>How many of the writes up to a number the file lacks, of those that it can hold.</summary>
    public static int Lost(byte[] file, long last)
    {
        // Null for a block that is cut off, mixed, or holds no write of its own.
        long?[] found = [.. Enumerable.Range(0, Blocks).Select(block => NumberIn(file, block))];

        // The write that was under way may have damaged its own block, but no other.
        long torn = (Math.Max(found.Max() ?? 0, last) + 1) % Blocks;
        return Enumerable.Range(0, (int)Math.Min(last, Blocks)).Select(back => last - back)
            .Count(number => found[number % Blocks] is { } kept ? kept < number : number % Blocks != torn);
    }

    /// <summary>The content of a write: its number, over and over.</summary>
    public static byte[] BlockOf(long number)
    {
        byte[] block = new byte[BlockBytes];
        MemoryMarshal.Cast<byte, long>(block.AsSpan()).Fill(number);
        return block;
    }

    private static long? NumberIn(byte[] file, int block)
    {
        if (file.Length < (block + 1) * BlockBytes)
        {
            return null;
        }

        Span<long> words = MemoryMarshal.Cast<byte, long>(file.AsSpan(block * BlockBytes, BlockBytes));
        return !words.ContainsAnyExcept(words[0]) && words[0] % Blocks == block ? words[0] : null;
    }

    private static string PathIn(string directory) => Directory.Exists(directory)
        ? Path.Combine(directory, NodeDirectory.PowerCutFile)
        : throw new CommandException(ExitCode.NotFound, $"there is no directory {directory}");

    private static void Require(int result, string path)
    {
        if (result < 0)
        {
            throw new CommandException(ExitCode.Failure, $"cannot write {path}: {Errno.Describe(result)}");
        }
    }
}
