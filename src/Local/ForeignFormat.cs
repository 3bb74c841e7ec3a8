using System.Text;
using Ublk.Uring;

namespace Ublk.Local;

/// <summary>A format in which disks are shipped, and which is no raw image.</summary>
/// <param name="Description">Completes "the file is ...".</param>
/// <param name="Remedy">Advice that ends in a command, from the quoted paths of source and result.</param>
internal sealed record ForeignFormat(string Description, Func<string, string, string> Remedy)
{
    private const int HeadBytes = 4096;
    private const int VhdFooterBytes = 512;

    /// <summary>QEMU's name for it; null for an archive or a compressed file.</summary>
    public string? Driver { get; private init; }

    /// <summary>The format whose signature an image has; null for none. Its name does not count.</summary>
    public static ForeignFormat? Of(BlockImage image)
    {
        // One character for each byte, so that signatures can be written as text.
        string head = Encoding.Latin1.GetString(image.Peek(0, HeadBytes));
        string tail = Encoding.Latin1.GetString(
            image.Peek(Math.Max(0, image.SizeBytes - VhdFooterBytes), VhdFooterBytes));
        return DiskOf(head, tail) ?? PackingOf(head);
    }

    /// <summary>Whether a file is a vmdk descriptor, whose data is in the files that it names.</summary>
    public static bool IsVmdkDescriptor(BlockImage image) =>
        IsVmdkDescriptor(Encoding.Latin1.GetString(image.Peek(0, HeadBytes)));

    /// <summary>How to get a raw image from a file of this format, without overwriting any file.</summary>
    public string RemedyFor(string image)
    {
        // Programs take a relative path with a colon for a protocol, and one with a hyphen for an option.
        string path = Path.GetFullPath(image);
        string stem = path.StartsWith("/dev/", StringComparison.Ordinal)
            ? Path.GetFullPath(Path.GetFileName(path)) : Path.ChangeExtension(path, null);
        string result = stem.EndsWith(".raw", StringComparison.Ordinal) ? stem : $"{stem}.raw";
        for (int number = 2; Path.Exists(result); number++)
        {
            result = $"{stem}-{number}.raw";
        }

        return Remedy(ShellWord.Quote(path), ShellWord.Quote(result));
    }

    // A vhd image of fixed size has only its footer.
    private static ForeignFormat? DiskOf(string head, string tail) => head switch
    {
        _ when Has(head, "QFI\u00FB\0\0\0\u0001") => Disk("qcow"),
        _ when Has(head, "QFI\u00FB") => Disk("qcow2"),
        _ when Has(head, "QED\0") => Disk("qed"),
        _ when Has(head, "KDMV") || IsVmdkDescriptor(head) => Disk("vmdk"),
        _ when Has(head, "\u007F\u0010\u00DA\u00BE", at: 64) => Disk("vdi"),
        _ when Has(head, "vhdxfile") => Disk("vhdx"),
        _ when Has(head, "conectix") || Has(tail, "conectix") => Disk("vhd", driver: "vpc"),
        _ when Has(head, "WithoutFreeSpace") || Has(head, "WithouFreSpacExt") => Disk("parallels"),
        _ => null,
    };

    // pzstd begins with a frame that readers skip.
    private static ForeignFormat? PackingOf(string head) => head switch
    {
        ['\u001F', '\u008B', '\u0008', < '\u0020', ..] => Compressed("gzip"),
        _ when Has(head, "\u00FD7zXZ\0") => Compressed("xz"),
        _ when Has(head, "(\u00B5/\u00FD") || Has(head, "P*M\u0018") => Compressed("zstd"),
        _ when Has(head, "BZh") && Has(head, "1AY&SY", at: 4) => Compressed("bzip2"),
        _ when Has(head, "\u0004\"M\u0018") => Compressed("lz4"),
        _ when Has(head, "PK\u0003\u0004") => Archive("zip", "unzip -n"),
        _ when Has(head, "ustar", at: 257) => Archive("tar", "tar -xvkf"),
        _ => null,
    };

    // A text that names the files with the data. People edit it, so its first line may be anything.
    private static bool IsVmdkDescriptor(string head)
    {
        bool isUtf16 = Has(head, "\u00FF\u00FE") || Has(head, "\u00FE\u00FF");
        string text = isUtf16 ? head.Replace("\0", "") : head.Split('\0', 2)[0];
        return text.Contains("createType", StringComparison.OrdinalIgnoreCase) &&
            text.Contains("parentCID", StringComparison.OrdinalIgnoreCase);
    }

    private static bool Has(string bytes, string signature, int at = 0) =>
        bytes.Length > at && bytes.AsSpan(at).StartsWith(signature, StringComparison.Ordinal);

    private static ForeignFormat Disk(string name, string? driver = null) => new(
        $"a {name} image",
        (from, to) => $"convert it: qemu-img convert -f {driver ?? name} -O raw {from} {to}")
    {
        Driver = driver ?? name,
    };

    private static ForeignFormat Compressed(string program) =>
        new($"compressed with {program}", (from, to) => $"unpack it: {program} -dc < {from} > {to}");

    private static ForeignFormat Archive(string name, string command) =>
        new($"a {name} archive", (from, _) => $"unpack it: {command} {from}");
}
