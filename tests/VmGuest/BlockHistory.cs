using System.Globalization;
using Ublk.Testing.Replicas;

namespace Ublk.Tests.Guest;

/// <summary>The kinds of entry in a load's journal.</summary>
internal enum JournalEntry
{
    /// <summary>They are about to be written.</summary>
    Write,
    /// <summary>That was acknowledged.</summary>
    Written,
    /// <summary>A flush is about to be asked for; entries before it are covered.</summary>
    Flush,
    /// <summary>That was acknowledged.</summary>
    Flushed,
    /// <summary>They were read after a loss of power, and flushed; nothing before it counts.</summary>
    Found,
}

/// <summary>
/// The allowed contents of a volume's blocks after a power loss, from the journal of the load that wrote
/// them. A value is the number of a write. A block has one write in flight at a time, so its values rise.
/// </summary>
internal sealed class BlockHistory
{
    /// <summary>How many blocks a load uses, from the first one on.</summary>
    public const int Count = 2048;

    /// <summary>Bytes of a block: what a load writes at least.</summary>
    public const int Bytes = 4096;

    // A stamp is a value and the number of its block, so that bytes in a wrong place show.
    private const int NumberBits = 16;

    private readonly ulong[] _written = new ulong[Count];
    private readonly ulong[] _acknowledged = new ulong[Count];
    private ulong[] _flushing = new ulong[Count];
    private ulong[] _flushed = new ulong[Count];

    /// <summary>The highest value there is.</summary>
    public ulong LastValue { get; private set; }

    /// <summary>Reads a journal; one that is not there is that of a new volume.</summary>
    /// <param name="path">Its path. A truncated last line was never acted on.</param>
    public static BlockHistory Read(string path)
    {
        var history = new BlockHistory();
        string journal = File.Exists(path) ? File.ReadAllText(path) : "";
        foreach (string line in journal.Split('\n')[..^1])
        {
            string[] words = line.Split(' ');
            int Number(int word) => int.Parse(words[word], CultureInfo.InvariantCulture);
            ulong value = ulong.Parse(words[1], CultureInfo.InvariantCulture);
            history.Add(Enum.Parse<JournalEntry>(words[0]), value, Number(2), Number(3));
        }

        return history;
    }

    /// <summary>A line of a journal.</summary>
    /// <param name="value">The number of the write; 0 for a flush.</param>
    /// <param name="count">How many blocks.</param>
    public static string Line(JournalEntry entry, ulong value = 0, int first = 0, int count = 0) =>
        $"{entry} {value} {first} {count}\n";

    /// <summary>Fills a block.</summary>
    public static void Fill(Span<byte> bytes, int block, ulong value) =>
        SectorStamps.Fill(bytes, value << NumberBits | (uint)block);

    /// <summary>The last value of a block that was acknowledged.</summary>
    public ulong Acknowledged(int block) => _acknowledged[block];

    /// <summary>Checks a block. Returns null if its content is allowed, otherwise the problem.</summary>
    /// <param name="bytes">What was read.</param>
    /// <param name="isFlushedOnly">Whether what was not flushed may be gone.</param>
    /// <param name="value">The value found.</param>
    public string? Check(int block, ReadOnlySpan<byte> bytes, bool isFlushedOnly, out ulong value)
    {
        ulong stamp = SectorStamps.Read(bytes);
        value = stamp >> NumberBits;
        string? problem = ProblemOf(block, stamp, value, isFlushedOnly);
        return problem is null ? null : $"block {block} {problem}; written until {_written[block]}, " +
            $"acknowledged until {_acknowledged[block]}, flushed until {_flushed[block]}";
    }

    private string? ProblemOf(int block, ulong stamp, ulong value, bool isFlushedOnly)
    {
        ulong owed = (isFlushedOnly ? _flushed : _acknowledged)[block];
        if (stamp == SectorStamps.Mixed)
        {
            return "is torn";
        }

        if (stamp != 0 && (int)(stamp & ((1 << NumberBits) - 1)) != block)
        {
            return $"holds that of another: {stamp:x}";
        }

        if (value > _written[block])
        {
            return $"holds {value}, which was never written there";
        }

        return value < owed
            ? $"holds {value}, and {owed} was {(isFlushedOnly ? "flushed" : "acknowledged")}"
            : null;
    }

    private void Add(JournalEntry entry, ulong value, int first, int count)
    {
        LastValue = Math.Max(LastValue, value);
        switch (entry)
        {
            case JournalEntry.Write:
                _written.AsSpan(first, count).Fill(value);
                break;
            case JournalEntry.Written:
                _acknowledged.AsSpan(first, count).Fill(value);
                break;
            case JournalEntry.Flush:
                _flushing = [.. _acknowledged];
                break;
            case JournalEntry.Flushed:
                _flushed = _flushing;
                break;
            default:
                _written[first] = _acknowledged[first] = _flushed[first] = value;
                break;
        }
    }
}
