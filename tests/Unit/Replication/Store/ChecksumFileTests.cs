using Ublk.Replication.Checksums;
using Ublk.Replication.Store;
using Ublk.Tests.Unit.Uring;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Ids;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Store;

/// <summary>The file of checksums: made with the replica, replaced when it is not that replica's.</summary>
public sealed class ChecksumFileTests : IDisposable
{
    private const long Size = (40L << 20) + 512;
    private const int Length = (1 + 11) * 4096;

    private static readonly BootEntry s_boot = new(new Guid(5, 0, 0, new byte[8]), 6);

    private readonly TempDirectory _directory = new();
    private readonly string _image;
    private readonly string _file;

    public ChecksumFileTests()
    {
        _image = _directory.File("image");
        _file = ChecksumFile.PathOf(_image);
    }

    public void Dispose() => _directory.Dispose();

    [Fact]
    public void TheHeaderIsOfGoldenBytes()
    {
        byte[] header = new byte[ChecksumFile.PageBytes];
        Array.Fill(header, (byte)0x77);
        ChecksumFile.EncodeHeader(
            header, new Incarnation(new UInt128(0xC400_0000_0000_0000, 4)), generation: 0);
        Assert.Equal(
            "55424C4B53554D31" + "0100" + "0000" + "50612616" + // magic, version, checksum
            "C4000000000000000000000000000004" + "00100000" + "01000000", // incarnation, block, algorithm
            Convert.ToHexString(header.AsSpan(0, 40)));
        Assert.Equal(-1, header.AsSpan(40).IndexOfAnyExcept((byte)0));
    }

    // A checksum that is easy to verify: CRC-32C of 4 KiB of ones, XOR that of zeros.
    [Fact]
    public void ABlockOfZerosHasZero()
    {
        Assert.Equal(0u, BlockChecksum.Of(new byte[4096]));
        Assert.Equal(0u, BlockChecksum.Of(new byte[512]));
        byte[] ones = new byte[4096];
        Array.Fill(ones, byte.MaxValue);
        Assert.Equal(0xBD38BF9Au, BlockChecksum.Of(ones));
    }

    [Theory]
    [InlineData(ImageContent.New, false, ChecksumsEntry.AllRegions)]
    [InlineData(ImageContent.Imported, true, 0u)]
    [InlineData(ImageContent.Replacement, true, 0u)]
    [InlineData(ImageContent.Replacement, false, ChecksumsEntry.AllRegions)]
    public void InitialChecksumsDependOnTheImagesContent(ImageContent content, bool exists, uint filled)
    {
        if (exists)
        {
            File.WriteAllBytes(_image, new byte[Size]);
        }

        Format(content);
        byte[] bytes = File.ReadAllBytes(_file);
        Assert.Equal(Length, bytes.Length);
        Assert.Equal(Length, ChecksumFile.LengthOf(Size));
        Assert.Equal(-1, bytes.AsSpan(ChecksumFile.PageBytes).IndexOfAnyExcept((byte)0));
        Assert.Equal(filled, Load().State.Checksums?.FilledRegions);
        Assert.Equal(
            $"{_image} {ReplicaFormat.MetadataPath(_image)} {_file}",
            string.Join(' ', Directory.GetFiles(_directory.Root).Order(StringComparer.Ordinal)));
    }

    [Fact]
    public void AFormatForThePreviousReleaseMakesNoFile()
    {
        Format(ImageContent.Replacement, isForPreviousRelease: true);
        Assert.Equal(2, Directory.GetFiles(_directory.Root).Length);
        Assert.False(Load().KeepsChecksums);
        Format(ImageContent.Replacement);
        Assert.Equal(3, Directory.GetFiles(_directory.Root).Length);
    }

    // Until its metadata is erased, the replica that is there has its own checksums.
    [Fact]
    public void AFormatThatIsRefusedChangesNothing()
    {
        Format(ImageContent.New);
        byte[] before = File.ReadAllBytes(_file);
        using (BlockImage held = BlockImage.Open(
            ReplicaFormat.MetadataPath(_image), readOnly: false, DirectMode.Off))
        {
            Assert.Equal(ReplicaStoreError.Busy, Assert.Throws<ReplicaStoreException>(
                () => Format(ImageContent.Replacement, incarnation: 5)).Error);
        }

        Assert.Equal(before, File.ReadAllBytes(_file));
        Assert.NotNull(Load());
        File.Delete(_file);
        Directory.CreateDirectory(_file + ".new"); // It cannot be made.
        Assert.ThrowsAny<Exception>(() => Format(ImageContent.Replacement, incarnation: 5));
        File.WriteAllBytes(_file, before);
        Assert.Equal(new Incarnation(4), Load().Superblock.Identity.Incarnation);
    }

    [Fact]
    public void AFileThatIsNotThereIsReplaced()
    {
        Format(ImageContent.New);
        File.Delete(_file);
        AssertReplaced("does not exist");
    }

    [Fact]
    public void AFileOfAnotherFormatIsReplaced()
    {
        Format(ImageContent.New);
        byte[] before = File.ReadAllBytes(_file);
        Format(ImageContent.Replacement, incarnation: 5);
        File.WriteAllBytes(_file, before);
        AssertReplaced("another replica");
    }

    [Theory]
    [InlineData(0)]
    [InlineData(12)]
    [InlineData(20)]
    [InlineData(4095)]
    public void AFileWithADamagedHeaderIsReplaced(int at)
    {
        Format(ImageContent.New);
        Change(bytes => bytes[at] ^= 1);
        AssertReplaced("damaged header");
    }

    [Fact]
    public void AFileOfAnotherTimeIsReplaced()
    {
        Format(ImageContent.New);
        Change(bytes => ChecksumFile.EncodeHeader(bytes, new Incarnation(4), generation: 9));
        AssertReplaced("older or newer");
    }

    [Theory]
    [InlineData(8)] // version
    [InlineData(33)] // block
    [InlineData(36)] // algorithm
    public void UnknownFormatValuesAreRefusedAsNewer(int at)
    {
        Format(ImageContent.New);
        Change(bytes =>
        {
            bytes[at]++;
            StoreBytes.SetCrc(bytes.AsSpan(0, ChecksumFile.PageBytes), 12);
        });
        Assert.Equal(ReplicaStoreError.Newer, Assert.Throws<ReplicaStoreException>(Open).Error);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(100)]
    [InlineData(4096)]
    [InlineData(Length - 1)]
    [InlineData(Length - 4096)]
    public void AShortFileIsReplaced(int length)
    {
        Format(ImageContent.New);
        using (FileStream file = File.OpenWrite(_file))
        {
            file.SetLength(length);
        }

        AssertReplaced(_file);
    }

    [Fact]
    public void GrowthAppendsPagesAndKeepsExistingChecksums()
    {
        Format(ImageContent.New);
        Change(bytes => bytes.AsSpan(ChecksumFile.PageBytes).Fill(7));
        Extend(52L << 20);
        Assert.Null(Open().NewChecksums); // As if a crash came before the size was recorded.
        Change(bytes => bytes[^1] = 5);
        Extend(64L << 20);

        void Extend(long sizeBytes)
        {
            using FileHandle file = FileHandle.Open(_file, FileAccess.ReadWrite);
            Assert.Equal(0, ChecksumFile.Extend(file, Size, sizeBytes));
            byte[] bytes = File.ReadAllBytes(_file);
            Assert.Equal(ChecksumFile.LengthOf(sizeBytes), bytes.Length);
            Assert.Equal(-1, bytes.AsSpan(ChecksumFile.PageBytes..Length).IndexOfAnyExcept((byte)7));
            Assert.Equal(-1, bytes.AsSpan(Length).IndexOfAnyExcept((byte)0));
        }
    }

    private void AssertReplaced(string words)
    {
        OpenedReplica loaded = Load();
        Assert.Contains(
            words, ChecksumFile.ProblemOf(_image, loaded.Superblock.Identity.Incarnation, loaded.State),
            StringComparison.Ordinal);
        Assert.Equal(0u, Open().NewChecksums?.FilledRegions);
        Assert.Equal(Length, new FileInfo(_file).Length);
    }

    private OpenedReplica Open() => ReplicaStore.WithChecksums(_image, Load(), mayUpgrade: true);

    private OpenedReplica Load() => ReplicaStore.Load(_image, Size, s_boot, null);

    private void Format(ImageContent content, bool isForPreviousRelease = false, ulong incarnation = 4) =>
        ReplicaFormat.Create(_image, new ReplicaFormatOptions
        {
            Identity = new ReplicaIdentity(
                new ClusterId(1), new VolumeId(2), new ReplicaId(3), new Incarnation(incarnation)),
            Content = content,
            SizeBytes = Size,
            IsForPreviousRelease = isForPreviousRelease,
            Overwrite = true,
        });

    private void Change(Action<byte[]> change)
    {
        byte[] bytes = File.ReadAllBytes(_file);
        change(bytes);
        File.WriteAllBytes(_file, bytes);
    }
}
