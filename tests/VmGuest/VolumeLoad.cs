using System.Globalization;
using System.Text;
using Ublk.Uring.Native;

namespace Ublk.Tests.Guest;

/// <summary>
/// A load on a device or a file that is to meet faults, and what judges it afterwards. What was acknowledged
/// is in a journal elsewhere, before anything else is done.
/// </summary>
internal sealed class VolumeLoad : IDisposable
{
    private const int Workers = 16;
    private const int MaxBlocksAtOnce = 16;
    private const int BlocksOfWorker = BlockHistory.Count / Workers;

    // Between two flushes, so that there is something to lose.
    private const int LongestPauseMs = 1000;

    private readonly FileHandle _device;
    private readonly FileStream _journal;
    private readonly BlockHistory _history;
    private readonly string _stop;
    private ulong _value;

    private VolumeLoad(string device, string journal)
    {
        _history = BlockHistory.Read(journal);
        _value = _history.LastValue;
        _device = FileHandle.Open(device, FileAccess.ReadWrite, OpenOptions.Direct);
        _journal = new FileStream(journal, FileMode.Append, FileAccess.Write, FileShare.Read, bufferSize: 0);
        _stop = $"{journal}.stop";
    }

    private bool IsOver => File.Exists(_stop);

    /// <summary>Writes, reads and flushes until there is a file JOURNAL.stop.</summary>
    /// <param name="args">DEVICE JOURNAL SEED REST: a worker rests for up to REST ms after a write.</param>
    public static async Task<int> RunAsync(string[] args)
    {
        using var load = new VolumeLoad(args[0], args[1]);
        var seeds = new Random(int.Parse(args[2], CultureInfo.InvariantCulture));
        int longestRestMs = int.Parse(args[3], CultureInfo.InvariantCulture);
        Task Start(Action<Random> work)
        {
            var random = new Random(seeds.Next());
            return Task.Factory.StartNew(
                () => work(random), CancellationToken.None, TaskCreationOptions.LongRunning,
                TaskScheduler.Default);
        }

        // The first failure ends the load.
        await foreach (Task ended in Task.WhenEach(Enumerable.Range(0, Workers)
            .Select(worker => Start(random => load.Work(worker, random, longestRestMs)))
            .Append(Start(load.FlushNowAndThen))))
        {
            await ended;
        }

        load.Flush();
        return 0;
    }

    /// <summary>Reads all that a load has written, and begins a new journal with what is there.</summary>
    /// <param name="args">
    /// DEVICE JOURNAL acknowledged|flushed: the last one tells what may not be lost.
    /// </param>
    /// <returns>0 if there were writes and none is lost; otherwise 1, after printing what is wrong.</returns>
    public static int Check(string[] args)
    {
        bool isFlushedOnly = args[2] == "flushed";
        BlockHistory history = BlockHistory.Read(args[1]);
        using FileHandle device = FileHandle.Open(args[0], FileAccess.ReadWrite, OpenOptions.Direct);
        using MemoryMapping memory = MemoryMapping.Allocate(BlockHistory.Count * BlockHistory.Bytes);
        Bench.Equal(memory.Bytes.Length, device.ReadAt(memory.Bytes, 0), "bytes read");
        var found = new StringBuilder();
        int problems = 0;
        int older = 0;
        for (int block = 0; block < BlockHistory.Count; block++)
        {
            Span<byte> bytes = memory.Bytes.Slice(block * BlockHistory.Bytes, BlockHistory.Bytes);
            if (history.Check(block, bytes, isFlushedOnly, out ulong value) is { } problem)
            {
                problems++;
                Console.WriteLine(problem);
            }

            older += value < history.Acknowledged(block) ? 1 : 0;
            found.Append(BlockHistory.Line(JournalEntry.Found, value, block, 1));
        }

        Bench.Equal(0, device.Sync(), "a flush");
        File.WriteAllText($"{args[1]}.new", found.ToString());
        File.Move($"{args[1]}.new", args[1], overwrite: true);
        Console.WriteLine(
            $"{history.LastValue} writes, {problems} blocks are wrong, {older} lost what was not flushed");
        return problems == 0 && history.LastValue > 0 ? 0 : 1;
    }

    public void Dispose()
    {
        _device.Dispose();
        _journal.Dispose();
    }

    // Each has blocks of its own.
    private void Work(int worker, Random random, int longestRestMs)
    {
        using MemoryMapping memory = MemoryMapping.Allocate(MaxBlocksAtOnce * BlockHistory.Bytes);
        ulong[] values = [.. Enumerable.Range(worker * BlocksOfWorker, BlocksOfWorker)
            .Select(_history.Acknowledged)];
        while (!IsOver)
        {
            int count = random.Next(1, MaxBlocksAtOnce + 1);
            int at = random.Next(BlocksOfWorker - count + 1);
            int first = worker * BlocksOfWorker + at;
            Span<byte> bytes = memory.Bytes[..(count * BlockHistory.Bytes)];
            long offset = (long)first * BlockHistory.Bytes;

            // Read first, or this write would hide the loss of an earlier one.
            Expect(bytes.Length, _device.ReadAt(bytes, offset), "a read");
            Compare(bytes, first, values.AsSpan(at, count));
            ulong value = Interlocked.Increment(ref _value);
            Fill(bytes, first, value);
            Tell(BlockHistory.Line(JournalEntry.Write, value, first, count));
            Expect(bytes.Length, _device.WriteAt(bytes, offset), "a write");
            Tell(BlockHistory.Line(JournalEntry.Written, value, first, count));
            values.AsSpan(at, count).Fill(value);
            Thread.Sleep(random.Next(longestRestMs));
        }
    }

    private void FlushNowAndThen(Random random)
    {
        while (!IsOver)
        {
            Flush();
            Thread.Sleep(random.Next(LongestPauseMs));
        }
    }

    private void Flush()
    {
        Tell(BlockHistory.Line(JournalEntry.Flush));
        Expect(0, _device.Sync(), "a flush");
        Tell(BlockHistory.Line(JournalEntry.Flushed));
    }

    private void Tell(string line)
    {
        lock (_journal)
        {
            _journal.Write(Encoding.ASCII.GetBytes(line));
        }
    }

    private static void Expect(int wanted, int result, string request) =>
        Bench.Check(result == wanted, $"{request} failed with {result}");

    private static void Fill(Span<byte> bytes, int first, ulong value)
    {
        for (int at = 0; at < bytes.Length; at += BlockHistory.Bytes)
        {
            BlockHistory.Fill(bytes.Slice(at, BlockHistory.Bytes), first + at / BlockHistory.Bytes, value);
        }
    }

    private static void Compare(ReadOnlySpan<byte> bytes, int first, ReadOnlySpan<ulong> values)
    {
        byte[] wanted = new byte[BlockHistory.Bytes];
        for (int i = 0; i < values.Length; i++)
        {
            if (values[i] != 0)
            {
                BlockHistory.Fill(wanted, first + i, values[i]);
            }

            Bench.Check(bytes.Slice(i * wanted.Length, wanted.Length).SequenceEqual(wanted),
                $"block {first + i} does not hold {values[i]}");
            wanted.AsSpan().Clear();
        }
    }
}
