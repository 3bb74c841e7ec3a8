using System.Text;
using Ublk.Common;

namespace Ublk.Node.Disks;

/// <summary>A file by which the system brings disks back at a boot: fstab or crypttab.</summary>
internal sealed record BootTable(string FilePath)
{
    public const string MapperDirectory = "/dev/mapper/";

    /// <summary>Its lines have a source and a mount point. The variable is that of mount(8).</summary>
    public static BootTable Fstab { get; } =
        new(Environment.GetEnvironmentVariable("LIBMOUNT_FSTAB") ?? "/etc/fstab");

    /// <summary>Its lines have the name of a mapping, the encrypted device and a key file.</summary>
    public static BootTable Crypttab { get; } = new("/etc/crypttab");

    /// <summary>Says how to unlock the disk of a mount point; null unless it is locked.</summary>
    public static string? LockAt(string directory)
    {
        try
        {
            if (Fstab.LineOf(1, directory) is not [var device, ..] || Path.Exists(device) ||
                Crypttab.LineOf(0, Path.GetFileName(device)) is not { } line)
            {
                return null;
            }

            string key = KeyFileIn(line) is { } file ? $"key file {file}" : "key";
            return $"{directory} is encrypted and locked; check that the disk and its {key} are there, and " +
                $"unlock it on its host: systemctl start {directory}";
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>The key file in a line of crypttab; null if it has none, as with a TPM.</summary>
    public static string? KeyFileIn(string[] line) => line is [_, _, ['/', ..] file, ..] ? file : null;

    /// <summary>The fields of the first line that has a value in column 0 or 1; null if none has.</summary>
    public string[]? LineOf(int column, string value) => !File.Exists(FilePath) ? null : File
        .ReadLines(FilePath).Select(line => line.Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries))
        .FirstOrDefault(fields => fields is [[not '#', ..], _, ..] && fields[column] == value);

    /// <summary>Throws what <see cref="Append"/> would, while nothing is formatted or added yet.</summary>
    public void RequireWritable()
    {
        if (File.Exists(FilePath))
        {
            File.AppendAllText(FilePath, "");
        }
        else
        {
            File.Create($"{FilePath}.qublk-check", bufferSize: 1, FileOptions.DeleteOnClose).Dispose();
        }
    }

    public void Append(string line)
    {
        using var file = new FileStream(FilePath, FileMode.Append, FileAccess.Write);
        file.Write(Encoding.UTF8.GetBytes($"\n{line}\n"));
        file.Flush(flushToDisk: true);
        DurableFile.SyncDirectory(Path.GetDirectoryName(file.Name)!);
    }
}
