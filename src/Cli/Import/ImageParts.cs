using System.Buffers.Binary;
using System.Text.Json;
using Ublk.Common;
using Ublk.Uring;

namespace Ublk.Cli.Import;

/// <summary>
/// The files that hold an image's data, by 'qemu-img info'. Source: ImageInfo in QEMU's qapi/block-core.json.
/// </summary>
internal sealed class ImageParts(JsonElement info, string path, string driver)
{
    /// <summary>The other files, as JSON, so that a name sends no control characters to a terminal.</summary>
    public string[] Others =>
    [
        .. ((JsonElement?[])[Member(info, "backing-filename"), Specific("data-file")]).OfType<JsonElement>()
            .Concat(Extents.Select(extent => extent.GetProperty("filename")))
            .Select(name => name.GetRawText()),
    ];

    /// <summary>The paths of the image and its parts, without the backing file.</summary>
    public IEnumerable<string> Files => Extents.Select(extent => extent.GetProperty("filename").GetString())
        .Append(Specific("data-file")?.GetString()).Append(path).OfType<string>();

    /// <summary>The backing file, and its format if the image names that; null for none.</summary>
    public (string Path, string? Driver)? Backing => Member(info, "full-backing-filename") is { } file
        ? (Path.GetFullPath(file.GetString()!), Member(info, "backing-filename-format")?.GetString()) : null;

    /// <summary>
    /// The file in which the offsets of the image's map lie. Null if there are several, or if
    /// 'qemu-img check' looks at its length: it does for the formats whose last cluster may be short.
    /// </summary>
    public string? MappedFile => Specific("data-file")?.GetString() ??
        (driver is "qcow2" or "qed" || Extents.Any() ? null : path);

    private IEnumerable<JsonElement> Extents => Specific("extents")?.EnumerateArray()
        .Where(extent => !extent.GetProperty("filename").ValueEquals(path)) ?? [];

    /// <summary>The length of a file, or of a link's target; no limit for a device.</summary>
    public static long LengthOf(string file)
    {
        if (!BlockImage.IsRegularFile(file))
        {
            return long.MaxValue;
        }

        using FileStream opened = File.OpenRead(file);
        return opened.Length;
    }

    /// <summary>Refuses an image of which QEMU would read a missing part as zeros.</summary>
    /// <exception cref="CommandException">A part is missing.</exception>
    public void RequireWhole()
    {
        if (driver == "vpc" && IsDifferencingVhd())
        {
            throw new CommandException(ExitCode.BadImage,
                $"{path} is a differencing VHD, and QEMU does not read its parent",
                "merge the two first");
        }

        foreach (JsonElement extent in Extents.Where(
            extent => Member(extent, "format")?.GetString() is "FLAT" or "VMFS"))
        {
            JsonElement name = extent.GetProperty("filename");
            long wanted = extent.GetProperty("virtual-size").GetInt64();
            if (LengthOf(name.GetString()!) is var bytes && bytes < wanted)
            {
                throw new CommandException(ExitCode.BadImage,
                    $"{name.GetRawText()} is cut off: it has {bytes} of its {wanted} bytes",
                    "copy it again");
            }
        }
    }

    private static JsonElement? Member(JsonElement? parent, string name) =>
        parent is { } known && known.TryGetProperty(name, out JsonElement member) ? member : null;

    private JsonElement? Specific(string name) =>
        Member(Member(Member(info, "format-specific"), "data"), name);

    // Such a file begins with a copy of its footer. Source: Virtual Hard Disk Image Format Specification.
    private bool IsDifferencingVhd()
    {
        const int DiskTypeAt = 60, Differencing = 4;
        Span<byte> footer = stackalloc byte[DiskTypeAt + sizeof(int)];
        using FileStream file = File.OpenRead(path);
        file.ReadExactly(footer);
        return footer.StartsWith("conectix"u8) &&
            BinaryPrimitives.ReadInt32BigEndian(footer[DiskTypeAt..]) == Differencing;
    }
}
