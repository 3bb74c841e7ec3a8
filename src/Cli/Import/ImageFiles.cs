using Ublk.Common;
using Ublk.Local;
using Ublk.Node.Hosting;
using Ublk.Replication.Snapshots;
using Ublk.Uring;

namespace Ublk.Cli.Import;

/// <summary>
/// Opens disk images. Their blocks have 512 bytes, which is what their partition tables count in. They have
/// no mark and no past.
/// </summary>
internal static class ImageFiles
{
    public const string Raw = "raw";

    /// <summary>The option that lets an image draw on other files.</summary>
    public const string FollowOption = "--follow-backing";

    public const int SectorBytes = 512;

    /// <summary>Opens an image.</summary>
    /// <param name="path">Its absolute path.</param>
    /// <param name="format">Raw, or one of QEMU's drivers; null to go by its signature and its name.</param>
    /// <param name="mayFollow">Whether the files that it names may be read.</param>
    /// <exception cref="CommandException">It cannot be read, or not without more options.</exception>
    public static async Task<IFrozenImage> OpenAsync(
        string path, string? format, bool mayFollow, TimeProvider time, CancellationToken cancellationToken)
    {
        if (!Path.Exists(path) && !IsHidden(path))
        {
            throw new CommandException(ExitCode.NotFound, $"there is no image {path}");
        }

        using (BlockImage file = BlockImage.Open(path, readOnly: true, DirectMode.Off, isShared: true))
        {
            if (file.SizeBytes == 0)
            {
                throw new CommandException(ExitCode.BadImage, $"{path} is empty");
            }

            format ??= FormatOf(file);

            // QEMU would open the files that it names even to describe it.
            if (format == "vmdk" && !mayFollow && ForeignFormat.IsVmdkDescriptor(file))
            {
                throw NamesOthers(path, "the extents that its text lists");
            }
        }

        if (format != Raw)
        {
            return await QemuImage.OpenAsync(path, format, mayFollow, time, cancellationToken);
        }

        // The new volume would give fresh checksums to whatever it is filled with.
        if (LoneImage.OpenSnapshot(path) is { } snapshot)
        {
            return snapshot;
        }

        await LoneImage.RequireWholeAsync(path);
        return new RawImage(path);
    }

    /// <summary>The refusal of an image whose data is, in part, elsewhere.</summary>
    public static CommandException NamesOthers(string path, string others) => new(ExitCode.BadImage,
        $"{path} takes data from other files: {others}. If you trust it to name the right ones, add " +
        FollowOption);

    // Behind a directory that this user may not enter, opening it gives the better message.
    private static bool IsHidden(string path)
    {
        try
        {
            _ = File.GetAttributes(path);
            return false;
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return failure is UnauthorizedAccessException;
        }
    }

    private static string FormatOf(BlockImage file) => RawImages.FormatOf(file) switch
    {
        null => DriversNamedBy(file.Path) is [var named, ..] ? throw new CommandException(ExitCode.BadImage,
            $"{file.Path} is named like a {named} image, but has the contents of a raw disk",
            $"give --format raw to copy its bytes as they are; if it should be {named}, it is damaged") : Raw,
        { Driver: null } packed => throw new CommandException(ExitCode.BadImage,
            $"{file.Path} is {packed.Description}, not a disk image. Give --format raw to use its bytes as " +
            $"they are, or {packed.RemedyFor(file.Path)}"),

        var found when !file.IsBlockDevice && DriversNamedBy(file.Path).Contains(found.Driver) =>
            found.Driver,

        // The user of a raw disk may have written that signature to it.
        var found => throw new CommandException(ExitCode.BadImage,
            file.IsBlockDevice ? $"the device {file.Path} looks like {found.Description}"
                : $"{file.Path} looks like {found.Description}, but is not named like one",
            $"give --format {found.Driver} if it is one, or --format raw to copy its bytes as they are"),
    };

    // Both raw disks and qcow2 images are called .img, so that confirms nothing.
    private static string[] DriversNamedBy(string path) => Path.GetExtension(path).ToLowerInvariant() switch
    {
        ".qcow" => ["qcow", "qcow2"],
        ".vhd" => ["vpc"],
        ".hds" => ["parallels"],
        ['.', .. var driver] when QemuImage.Drivers.Contains(driver, StringComparer.Ordinal) => [driver],
        _ => [],
    };
}
