using System.Formats.Tar;
using System.IO.Compression;
using System.Text;
using Ublk.Common;

namespace Ublk.Cli.Support;

/// <summary>Writes the archive: all of it or nothing, and over no other file.</summary>
internal static class SupportArchive
{
    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    /// <summary>Refuses a path before anything is collected.</summary>
    public static void Check(string path)
    {
        if (Path.Exists(path))
        {
            throw new CommandException(ExitCode.Busy, $"{path} exists", "name a new file with --output");
        }

        if (!Directory.Exists(Path.GetDirectoryName(path)))
        {
            throw new CommandException(ExitCode.NotFound,
                $"there is no directory {Path.GetDirectoryName(path)}",
                "name another file with --output");
        }
    }

    /// <summary>The bytes of the archive. Its files unpack into one directory, the list first.</summary>
    public static byte[] Pack(string directory, SupportContents contents, DateTimeOffset now)
    {
        using var packed = new MemoryStream();
        using (var zip = new GZipStream(packed, CompressionLevel.Optimal, leaveOpen: true))
        using (var tar = new TarWriter(zip))
        {
            var list = new SupportFile(
                SupportContents.ListName, "", Encoding.UTF8.GetBytes($"{contents.Describe()}\n"));
            foreach (SupportFile file in contents.Files.Prepend(list))
            {
                using var content = new MemoryStream(file.Content);
                tar.WriteEntry(new UstarTarEntry(TarEntryType.RegularFile, $"{directory}/{file.Name}")
                {
                    DataStream = content, Mode = Private, ModificationTime = now,
                });
            }
        }

        return packed.ToArray();
    }

    public static void Write(string path, byte[] archive, CancellationToken ended)
    {
        string part = Path.Combine(Path.GetDirectoryName(path)!, $".qublk-support-{HexIds.NextText()}");
        try
        {
            using (var file = new FileStream(part, new FileStreamOptions
            {
                Mode = FileMode.CreateNew, Access = FileAccess.Write, UnixCreateMode = Private,
                BufferSize = 0,
            }))
            {
                file.Write(archive);
                file.Flush(flushToDisk: true);
            }

            ended.ThrowIfCancellationRequested();
            Check(path);
            File.Move(part, path, overwrite: false);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            string why = failure.Message.Replace(part, path, StringComparison.Ordinal).TrimEnd('.');
            throw new CommandException(ExitCodes.Of(failure)!.Value,
                $"nothing was written: {why}",
                "name a file elsewhere with --output");
        }
        finally
        {
            if (File.Exists(part))
            {
                File.Delete(part);
            }
        }
    }
}
