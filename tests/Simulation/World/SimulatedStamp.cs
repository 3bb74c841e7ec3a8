using Ublk.Replication.Store;
using Ublk.Uring.Native;
using Ublk.Wire.Ids;

namespace Ublk.Tests.Simulation.World;

/// <summary>What somebody does to the image of a replica whose process has ended.</summary>
internal enum ImageLoss
{
    /// <summary>Another file of the same length takes its place.</summary>
    Swapped,
    /// <summary>It is cut to no length.</summary>
    Truncated,
    /// <summary>It is cut to no length, and made as long as before.</summary>
    Emptied,
}

/// <summary>
/// An image as a file with an identity and holes, and the stamp for it. Every second power cut takes the
/// stamps that were not stored durably.
/// </summary>
internal sealed class SimulatedStamp : IStampedImage, INodeWatcher
{
    private readonly SimulatedImage _image;
    private ImageStamp? _stored, _durable;
    private bool _isTruncated;
    private int _powerCuts;

    public SimulatedStamp(SimulatedNode node, SimulatedImage image, Incarnation incarnation)
    {
        _image = image;
        Found = new ImageStamp(incarnation, new FileIdentity(1, 1), new FileIdentity(2, 1));
        node.Watch(this);
    }

    public string Path => "the image";

    public ImageStamp Found { get; private set; }

    public long? SizeBytes => _isTruncated ? 0 : _image.SizeBytes;

    /// <summary>Takes all data from the image.</summary>
    public void Lose(ImageLoss how)
    {
        _image.Replace();
        _isTruncated = how == ImageLoss.Truncated;
        Found = how == ImageLoss.Swapped ? Found with { Image = new FileIdentity(2, 2) } : Found;
    }

    /// <summary>Gives the image and the metadata file new identities, as a copy of both does.</summary>
    public void Copy()
    {
        long birth = Found.Metadata.BirthNs + 1;
        Found = Found with { Metadata = new FileIdentity(3, birth), Image = new FileIdentity(4, birth) };
    }

    public ImageStamp? Load() => _stored;

    // The first stamp of these files becomes durable with the next record of the metadata.
    public void Store(ImageStamp stamp, bool isDurable) =>
        (_stored, _durable) = (stamp, isDurable || _durable?.Metadata != stamp.Metadata ? stamp : _durable);

    public long NextData(long offsetBytes) => _image.NextData(offsetBytes);

    public bool? IsZeros(long offsetBytes)
    {
        Span<byte> block = stackalloc byte[ImageStamp.Bytes];
        _image.Peek(offsetBytes, block);
        return !block.ContainsAnyExcept((byte)0);
    }

    public bool IsHole(int region) =>
        NextData((long)region * StoreFormat.RegionBytes) >= (region + 1L) * StoreFormat.RegionBytes;

    public void OnProcessKilled()
    {
    }

    public void OnPowerLost() => _stored = _durable = _powerCuts++ % 2 == 0 ? _stored : _durable;
}
