using Ublk.Common;
using Ublk.ControlPlane.Control;
using Ublk.Replication.Snapshots;

namespace Ublk.Tests.Control.Standbys;

/// <summary>A volume's bytes, with the sequence of the last write to each region.</summary>
internal sealed record SimulatedImage(string Id, byte[] Bytes, ulong[] Versions)
{
    public const int Region = DeltaCopy.CoarseBytes, Regions = 3;

    public string Mark => $"{new ChangeMark(new(HexIds.Parse(Id)), 1, 1, Versions.Max())}";

    public static SimulatedImage Empty(string id) => new(id, new byte[Regions * Region], new ulong[Regions]);

    public SimulatedImage Copy() => new(Id, [.. Bytes], [.. Versions]);

    public void Write(long offset, ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(Bytes.AsSpan((int)offset));
        int first = (int)offset / Region, last = ((int)offset + bytes.Length - 1) / Region;
        Versions.AsSpan(first..(last + 1)).Fill(Versions.Max() + 1);
    }

    public IReadOnlyList<ByteRange> Changed(string since) => RangesOf(
        region => ChangeMark.TryParse(since, out ChangeMark mark) && Versions[region] > mark.Sequence);

    public IReadOnlyList<ByteRange> Data() =>
        RangesOf(region => Bytes.AsSpan(region * Region, Region).ContainsAnyExcept((byte)0));

    private static ByteRange[] RangesOf(Func<int, bool> isListed) =>
        [.. Enumerable.Range(0, Regions).Where(isListed).Select(at => new ByteRange(at * Region, Region))];
}

/// <summary>A cut behind a link that delays and fails.</summary>
internal sealed class SimulatedCut(SimulatedImage image, bool knowsMarks, Func<Task> step) : IDeltaSource
{
    public long SizeBytes => image.Bytes.Length;

    public async Task<IReadOnlyList<ByteRange>?> RangesAsync(string? since, CancellationToken ended)
    {
        await step();
        if (since is null)
        {
            return image.Data();
        }

        return knowsMarks ? image.Changed(since) : null;
    }

    public Task DigestsAsync(
        IReadOnlyList<ByteRange> ranges, int pieceBytes, Memory<byte> digests, CancellationToken ended) =>
        PieceDigests.ComputeAsync(
            (offset, buffer) => ReadAsync([new(offset, buffer.Length)], buffer, ended), ranges, pieceBytes,
            digests);

    public async Task ReadAsync(IReadOnlyList<ByteRange> ranges, Memory<byte> bytes, CancellationToken ended)
    {
        await step();
        foreach ((long offset, long length) in ranges)
        {
            image.Bytes.AsMemory((int)offset, (int)length).CopyTo(bytes);
            bytes = bytes[(int)length..];
        }
    }
}

/// <summary>A writer whose requests take effect later, and only while its round is the standby's.</summary>
internal sealed class SimulatedWriter(SimulatedImage image, Func<bool> isWanted, Func<Task> step)
    : IRestoredVolume
{
    public int BlockBytes => 4096;

    public async Task<bool> TryReadAsync(long offsetBytes, Memory<byte> buffer)
    {
        await FlushAsync();
        image.Bytes.AsMemory((int)offsetBytes, buffer.Length).CopyTo(buffer);
        return true;
    }

    public async Task WriteAsync(long offsetBytes, Memory<byte> bytes)
    {
        await FlushAsync();
        image.Write(offsetBytes, bytes.Span);
    }

    public Task ZeroAsync(long offsetBytes, int lengthBytes) =>
        WriteAsync(offsetBytes, new byte[lengthBytes]);

    public Task FlushAsync() => isWanted() ? step() : throw new CommandException(ExitCode.Busy, "outdated");
}
