using Ublk.Common;
using Ublk.Uring.Native;

namespace Ublk.Cli.Bench;

/// <summary>A file without a name, whose space is freed however the process ends.</summary>
internal static class ScratchFile
{
    /// <summary>Creates a sparse file and opens it past the page cache if possible, as images are.</summary>
    /// <exception cref="CommandException">The disk has too little room.</exception>
    public static FileHandle Create(string directory, long sizeBytes)
    {
        long free = new DriveInfo(directory).AvailableFreeSpace;
        if (!WriteRules.HasRoom(free, sizeBytes))
        {
            throw new CommandException(ExitCode.Failure,
                $"it has only {Sizes.Format(free)} free, less than twice the span",
                "free some space, or lower --span");
        }

        string path = Path.Combine(directory, ".qublk-bench");
        try
        {
            using (FileStream created = File.Create(path))
            {
                created.SetLength(sizeBytes);
            }

            _ = FileHandle.TryOpen(path, FileAccess.ReadWrite, OpenOptions.Direct, out FileHandle? file);
            return file ?? FileHandle.Open(path, FileAccess.ReadWrite);
        }
        finally
        {
            File.Delete(path);
        }
    }
}
