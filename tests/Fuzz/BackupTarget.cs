using System.Security.Cryptography;
using System.Text;
using Ublk.Backups;
using Ublk.Backups.Chunks;
using Ublk.Backups.Packs;
using Ublk.Cli.Backup;
using Ublk.Common;
using Ublk.Replication.Snapshots;

namespace Ublk.Tests.Fuzz;

/// <summary>
/// The texts of a backup repository. Each input goes to every parser; a manifest gets a correct checksum.
/// What a parser accepts must lie inside its volume, and be the same when it is written and read again.
/// </summary>
internal sealed class BackupTarget : IFuzzTarget
{
    private const long SizeBytes = (100 << 20) + 512;

    public void Run(byte[] input)
    {
        Action<byte[]>[] parsers = [ParseManifest, ParseHead, ParseSection, ParseSegment];
        foreach (Action<byte[]> parse in parsers)
        {
            try
            {
                parse(input);
            }
            catch (Exception refusal) when (refusal is DamageException or CommandException)
            {
                // This is how a parser refuses.
            }
        }
    }

    public IEnumerable<(string Name, byte[] Bytes)> Seeds()
    {
        string name = new('a', 64), blob = $"{name} 0 100 8192 {name}";
        string head = "volume db\ntaken 20270301T020000.250Z\nconsistency crash\nsize 2097664\nblock 512\n" +
            $"mark {new string('1', 80)}\ncluster {new string('2', 32)}\n" +
            "setting label a b\nschedule 7/app last\nmember db\nmember log\n" +
            "policies {\"schedules\":[{\"name\":\"a\",\"volumes\":[\"db\"]," +
            "\"snapshots\":{\"daily\":1}}]}\n";
        (string Name, string Text)[] seeds =
        [
            ("manifest 1", $"qublk-backup 1\n{head}0 {name}\n2 {name}\n"),
            ("manifest 2", $"qublk-backup 2\n{head}section 0 512 {blob}\n"),
            ("section", $"pack {name} 8192\nsegment 0 01 {blob} 0:512\nsegment 1 1000000000 {blob} 0:512\n"),
            ("segment", $"blob {blob}\n0 0 8\n73728 8 1\n"),
        ];
        return seeds.Select(seed => (seed.Name, Encoding.ASCII.GetBytes(seed.Text)));
    }

    private static void ParseManifest(byte[] input)
    {
        string sum = $"sha256 {Convert.ToHexStringLower(SHA256.HashData(input))}\n";
        Manifest manifest = Manifest.Parse([.. input, .. Encoding.ASCII.GetBytes(sum)]);
        IEnumerable<long> offsets = manifest.Layout is ChunkLayout old
            ? old.Chunks.Select(chunk => chunk.Number * Manifest.ChunkBytes)
            : ((PackLayout)manifest.Layout).Sections.Select(one => one.Number * SectionIndex.SectionBytes);
        FuzzFailure.Unless(
            offsets.All(offset => offset >= 0 && offset < manifest.SizeBytes),
            "a manifest names data beyond its size");
        _ = BackedUpPolicies.Of(manifest).LinesFor("db", "copy", []).ToArray();
    }

    private static void ParseHead(byte[] input) => _ = Manifest.ParseHead(input);

    private static void ParseSection(byte[] input)
    {
        ByteRange range = SectionIndex.RangeOf(0, SizeBytes);
        SectionIndex section = SectionIndex.Parse(input, range);
        FuzzFailure.Unless(
            section.Segments.SelectMany(one => one.Data(SizeBytes)).All(
                data => data.LengthBytes > 0 && data.EndBytes <= SizeBytes),
            "a section names data beyond the volume");
        byte[] text = section.ToText();
        FuzzFailure.Unless(SectionIndex.Parse(text, range).ToText().SequenceEqual(text), "a section changes");
    }

    private static void ParseSegment(byte[] input)
    {
        ByteRange range = SegmentIndex.RangeOf(1, SizeBytes);
        SegmentIndex segment = SegmentIndex.Parse(input, range);
        FuzzFailure.Unless(
            segment.Extents.SequenceEqual(segment.Within(range)) &&
            segment.Extents.All(one => one.From + one.LengthBytes <= one.Blob.PlainBytes),
            "an extent lies outside its segment or its blob");
        FuzzFailure.Unless(
            SegmentIndex.Parse(segment.ToText(), range).Extents.SequenceEqual(segment.Extents),
            "a segment changes");
    }
}
