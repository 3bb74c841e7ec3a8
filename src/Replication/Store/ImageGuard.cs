namespace Ublk.Replication.Store;

/// <summary>An image, and the place for its <see cref="ImageStamp"/>. Every call may block.</summary>
internal interface IStampedImage
{
    string Path { get; }

    /// <summary>The stamp of the files that are there now, without a sample.</summary>
    ImageStamp Found { get; }

    /// <summary>The length now; null for a block device, which is not checked.</summary>
    long? SizeBytes { get; }

    /// <summary>The stamp that was stored last; null if there is none.</summary>
    ImageStamp? Load();

    /// <summary>Stores a stamp. One that is torn or not written only leaves the image unchecked.</summary>
    void Store(ImageStamp stamp, bool isDurable);

    /// <summary>The first offset from this one on that is no hole; beyond the end if there is none.</summary>
    long NextData(long offsetBytes);

    /// <summary>Whether the 4 KiB at an offset are zeros; null if they cannot be read.</summary>
    bool? IsZeros(long offsetBytes);

    bool IsHole(int region);
}

/// <summary>
/// Decides whether an image is the one that its metadata describes (docs/internals/disk-format.md). It
/// allocates only when it finds a fault.
/// </summary>
internal sealed class ImageGuard
{
    public const string Emptied = "no longer has the data that was written to it: it was emptied";

    // A search for a sample reads no more blocks than this.
    private const int SampleTries = 16;

    private readonly IStampedImage _image;
    private ImageStamp? _stored;
    private ImageSample _sample;
    private long _searchFrom;
    private (ulong Number, uint Checksum) _copiedAtRecord;

    public ImageGuard(IStampedImage image)
    {
        (_image, _stored) = (image, image.Load());
        _sample = image.SizeBytes is null ? default : _stored?.Sample ?? default;
    }

    /// <summary>Whether it has a sample, which may be out of date.</summary>
    public bool HasSample => _sample.Version > 0;

    private ImageStamp Recorded => _image.Found with
    {
        Sample = _sample, WasShort = _stored?.WasShort == true, WasEmptied = _stored?.WasEmptied == true,
        CopiedAtRecord = _copiedAtRecord,
    };

    /// <summary>Refuses an image that is not the one which the metadata describes.</summary>
    /// <param name="live">Its live page, if that is trusted.</param>
    /// <exception cref="ReplicaStoreException">Gives the problem and the remedy.</exception>
    public void Verify(MetadataState state, LivePage<MappedLiveMemory>? live)
    {
        if (_stored is { } stored && stored.IsReplacedIn(_image.Found))
        {
            _image.Store(stored with { WasReplaced = true }, isDurable: false);
            throw Refusal("is not the file that this replica has written: it was replaced (for an exact " +
                "copy, see 'qublk replica accept --help')");
        }

        if (_image.SizeBytes is { } sizeBytes && sizeBytes < state.SizeBytes)
        {
            RecordShort();
            ReplicaStore.RefuseShortImage(_image.Path, sizeBytes, state.SizeBytes);
        }

        if (_stored is { WasShort: true })
        {
            throw Refusal("has lost data: it was shorter than the volume for a while");
        }

        RefuseEmptied(state, live);
    }

    /// <summary>Verifies the image of a replica that is to be used, and stamps it.</summary>
    /// <param name="live">Its live page, if that is trusted.</param>
    /// <returns>The replica, as a copy unless its files were last opened or accepted.</returns>
    /// <exception cref="ReplicaStoreException">Gives the problem and the remedy.</exception>
    public OpenedReplica Admit(OpenedReplica opened, LivePage<MappedLiveMemory>? live)
    {
        Verify(opened.State, live);
        (ulong, uint) lastRecord = (opened.Position.LastRecord, opened.Position.LastCrc);
        bool isCopy = _stored is { } stored &&
            (stored.IsCopyIn(_image.Found) || stored.CopiedAtRecord == lastRecord);
        _copiedAtRecord = isCopy ? lastRecord : default;
        Stamp();
        return isCopy ? opened.AsCopy() : opened;
    }

    /// <summary>The image is too short. It stays refused if somebody makes it longer again.</summary>
    public void RecordShort() => Record(Recorded with { WasShort = true });

    /// <summary>The image was emptied. The next opening may have no live page to show that again.</summary>
    public void RecordEmptied() => Record(Recorded with { WasEmptied = true });

    /// <summary>The part of <see cref="Verify"/> that no operator can overrule.</summary>
    public void RefuseEmptied(MetadataState state, LivePage<MappedLiveMemory>? live)
    {
        if (_stored is { WasEmptied: true })
        {
            throw Refusal(Emptied);
        }

        int region = _sample.Region;
        if (!HasSample || region < 0 || region >= state.Versions.Regions)
        {
            _sample = default;
            return;
        }

        (int first, int count) = state.Intents.OfRegion(region);
        bool isEmpty = IsSampleGone();
        ulong version = live?.Version(region) ??
            (state.Intents.ContainsAny(first, count) ? RegionVersions.Unknown : state.Versions[region]);
        if (isEmpty && version == _sample.Version && !state.Missing.Contains(region))
        {
            throw Refusal(Emptied);
        }
    }

    /// <summary>Records the files that are there now, with the sample.</summary>
    public void Stamp()
    {
        ImageStamp stamp = _image.Found with { Sample = _sample, CopiedAtRecord = _copiedAtRecord };
        if (_stored != stamp)
        {
            _image.Store(stamp, isDurable: false);
            _stored = stamp;
        }
    }

    /// <summary>Whether the sample of an open replica must still be in its image.</summary>
    public bool IsSampleCurrent(MetadataState state, LivePage<MappedLiveMemory> live) =>
        HasSample && IsWhole(state, live) && live.Version(_sample.Region) == _sample.Version;

    /// <summary>
    /// Whether the image of an open replica was emptied. Its machine may work meanwhile, so what a read shows
    /// counts only if the sample is current before and after it.
    /// </summary>
    public bool IsEmptied(MetadataState state, LivePage<MappedLiveMemory> live) =>
        IsSampleCurrent(state, live) && IsSampleGone() && IsSampleCurrent(state, live);

    /// <summary>
    /// Stamps a new sample: a block with data, in a region whose operations are durable. A sync that fails
    /// could take any other.
    /// </summary>
    /// <param name="sizeBytes">The part of the volume that the page covers.</param>
    /// <returns>False if the replica is not whole, so that nothing was searched.</returns>
    public bool TrySample(MetadataState state, LivePage<MappedLiveMemory> live, long sizeBytes)
    {
        if (!IsWhole(state, live))
        {
            return false;
        }

        for (int tries = 0; tries < SampleTries; tries++)
        {
            long offset = _image.NextData(_searchFrom) / ImageStamp.Bytes * ImageStamp.Bytes;
            long region = offset / StoreFormat.RegionBytes;
            _searchFrom = offset < sizeBytes ? (region + 1) * StoreFormat.RegionBytes : 0;
            ulong version = offset < sizeBytes ? live.Version((int)region) : 0;
            if (version > 0 && version <= state.Durable.Sequence && _image.IsZeros(offset) == false &&
                version == live.Version((int)region) && IsWhole(state, live))
            {
                _sample = new ImageSample(offset, version);
                Stamp();
                break;
            }
        }

        return true;
    }

    private static bool IsWhole(MetadataState state, LivePage<MappedLiveMemory> live) =>
        state.Missing.Count == 0 && live.Condition == ReplicaCondition.Sound;

    private void Record(ImageStamp stamp)
    {
        _image.Store(stamp, isDurable: true);
        _stored = stamp;
    }

    // Damaged data leaves no hole.
    private bool IsSampleGone() =>
        _image.IsZeros(_sample.OffsetBytes) == true && _image.IsHole(_sample.Region);

    private ReplicaStoreException Refusal(string problem) => ReplicaStoreException.NeedsFormat(
        ReplicaStoreError.WrongImage, $"{_image.Path} {problem}", StoreFiles.Replace(_image.Path));
}
