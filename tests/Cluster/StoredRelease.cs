using System.Formats.Tar;
using System.IO.Compression;
using System.Security.Cryptography;
using Ublk.Testing;

namespace Ublk.Tests.Cluster;

/// <summary>The content that clients last read from a volume or image stored by a release.</summary>
/// <param name="Sum">SHA-256 of its bytes.</param>
internal sealed record StoredContent(long SizeBytes, string Sum)
{
    public static StoredContent Of(byte[] bytes) =>
        new(bytes.Length, Convert.ToHexStringLower(SHA256.HashData(bytes)));

    /// <summary>The content that a socket serves.</summary>
    public static async Task<StoredContent> OfAsync(string socket, string export)
    {
        using NbdClient client = await NbdClient.ConnectAsync(socket, export, CancellationToken.None);
        byte[] bytes = new byte[client.SizeBytes];
        const int Piece = 1 << 20;
        for (int at = 0; at < bytes.Length; at += Piece)
        {
            uint error = await client.ReadAsync(at, bytes.AsMemory(at, Math.Min(Piece, bytes.Length - at)));
            Xunit.Assert.Equal(0u, error);
        }

        return Of(bytes);
    }

    /// <summary>A file's content, read by another program: the runtime would respect its locks.</summary>
    public static async Task<StoredContent> OfAsync(string path)
    {
        Outcome sum = await Qublk.ProgramAsync(
            new Dictionary<string, string>(StringComparer.Ordinal), "sha256sum", path);
        return new StoredContent(new FileInfo(path).Length, sum.Done().Output.Split(' ')[0]);
    }
}

/// <summary>
/// Data stored by a release, as packed by eng/stored-release, whose usage text describes it. The archives in
/// the folder Incidents have the same layout, and each is described by its test.
/// </summary>
/// <param name="name">The archive's path in tests/Cluster/Stored, without its ending.</param>
internal sealed class StoredRelease(string name)
{
    private const string Ending = ".tar.br";
    private const int Page = 4096;

    private static readonly string s_home = Path.Combine(Checkout.Root, "tests", "Cluster", "Stored");

    /// <summary>The commits of all releases.</summary>
    public static IEnumerable<string> Names => Directory.EnumerateFiles(s_home, $"*{Ending}")
        .Select(path => Path.GetFileName(path)[..^Ending.Length]).Order(StringComparer.Ordinal);

    /// <summary>The directory of a node's cluster, into which <see cref="Install"/> unpacks.</summary>
    public static string DirectoryOf(TestNode node) => Path.GetFullPath($"{node.Data}/../..");

    /// <summary>Gives a node that has never run its stored directory and its stored address.</summary>
    /// <param name="network">The first three numbers of the address. No other test may use them.</param>
    public void Install(TestNode node, string network)
    {
        node.Address = network + node.Address[node.Address.LastIndexOf('.')..];

        // The first node brings the files of all.
        if (!node.IsNodes)
        {
            Unpack(DirectoryOf(node));
        }
    }

    /// <summary>Unpacks into a directory, and restores holes.</summary>
    public void Unpack(string directory)
    {
        using FileStream packed = File.OpenRead(Path.Combine(s_home, name + Ending));
        using var whole = new BrotliStream(packed, CompressionMode.Decompress);
        using var files = new TarReader(whole);
        while (files.GetNextEntry() is { } entry)
        {
            string path = Path.Combine(directory, entry.Name);
            _ = Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            if (entry.EntryType == TarEntryType.SymbolicLink)
            {
                _ = File.CreateSymbolicLink(path, entry.LinkName);
                continue;
            }

            using FileStream file = File.Create(path);
            File.SetUnixFileMode(file.SafeFileHandle, entry.Mode);
            Copy(entry.DataStream ?? Stream.Null, file);
        }
    }

    /// <summary>The expected contents.</summary>
    /// <param name="directory">Where it was unpacked.</param>
    public static IReadOnlyDictionary<string, StoredContent> ContentIn(string directory) =>
        File.ReadLines(Path.Combine(directory, "content")).Select(line => line.Split(' ')).ToDictionary(
            words => words[0], words => new StoredContent(long.Parse(words[1]), words[2]),
            StringComparer.Ordinal);

    private static void Copy(Stream from, FileStream file)
    {
        byte[] page = new byte[Page];
        while (from.ReadAtLeast(page, Page, throwOnEndOfStream: false) is var count and > 0)
        {
            ReadOnlySpan<byte> read = page.AsSpan(0, count);
            if (read.ContainsAnyExcept((byte)0))
            {
                file.Write(read);
            }
            else
            {
                file.SetLength(file.Position += count);
            }
        }
    }
}
