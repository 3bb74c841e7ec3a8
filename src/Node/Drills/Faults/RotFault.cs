using Ublk.ControlPlane.Metadata;
using Ublk.Node.Drills.History;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills.Faults;

/// <summary>Changes a block that the load never uses in an image of the drill volume.</summary>
/// <param name="load">Null if the agent has restarted since the fault began.</param>
internal sealed class RotFault(DrillLoad? load, string image) : IFault
{
    private const long Offset = DrillLoad.ColdBlock * DrillLoad.BlockDistance;
    private const byte Rotten = 0xa5;

    private Task? _read;

    public string UndoByHand => $"qublk volume scrub {DrillVolume.Name}";

    public Task BeginAsync()
    {
        using FileHandle file = FileHandle.Open(image, FileAccess.ReadWrite);
        byte[] block = new byte[BlockStamp.Bytes];
        Array.Fill(block, Rotten);
        if (Math.Min(file.WriteAt(block, Offset), file.Sync()) is < 0 and int result)
        {
            throw new SystemCallException($"write {image}", result);
        }

        return Task.CompletedTask;
    }

    public Task<string?> ProveAsync() =>
        Task.FromResult(Holds(Rotten) ? $"the image has other bytes at offset {Offset}" : null);

    // The volume repairs what a read finds.
    public Task EndAsync() => _read ??= load?.ReadColdAsync() ?? Task.CompletedTask;

    public Task<string?> ConfirmEndAsync()
    {
        if (!File.Exists(image))
        {
            return Task.FromResult<string?>("the image is gone");
        }

        return Task.FromResult(Holds(0) ? "the block has its former bytes again" : null);
    }

    private bool Holds(byte value)
    {
        // Past the page cache, where the filesystem can.
        _ = FileHandle.TryOpen(image, FileAccess.Read, OpenOptions.Direct, out FileHandle? direct);
        using FileHandle file = direct ?? FileHandle.Open(image, FileAccess.Read);
        using var memory = MemoryMapping.Allocate(BlockStamp.Bytes);
        Span<byte> block = memory.Bytes[..BlockStamp.Bytes];
        return file.ReadAt(block, Offset) == block.Length && !block.ContainsAnyExcept(value);
    }
}
