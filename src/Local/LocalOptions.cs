using System.Text.Json.Serialization;
using Ublk.Common;
using Ublk.Frontend.Ublk;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Local;

/// <summary>The kind of target behind a local device.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<LocalTargetKind>))]
internal enum LocalTargetKind
{
    /// <summary>A raw image.</summary>
    Image,
    /// <summary>Memory of the serving process; empty after it ends.</summary>
    Memory,
    /// <summary>Nothing: reads zeros.</summary>
    Null,
    /// <summary>A replicated volume with all replicas on this host.</summary>
    Mirror,
}

/// <summary>How a local device is served; stored so that another process can take it over.</summary>
internal sealed record LocalOptions
{
    /// <summary>The options of a mirror unless the operator sets others.</summary>
    public static LocalOptions MirrorDefaults { get; } = new()
    {
        Target = LocalTargetKind.Mirror,
        PoolBytes = 64L << 20,
        ScrubHours = 7 * 24,
    };

    /// <summary>Absolute path of the image; empty for the other targets.</summary>
    public string Image { get; init; } = "";

    public LocalTargetKind Target { get; init; }

    /// <summary>Absolute paths of a mirror's images, one per replica.</summary>
    public IReadOnlyList<string> Images { get; init; } = [];

    /// <summary>Replicas of a mirror that must have a write before it is answered; 0: a majority.</summary>
    public int WriteQuorum { get; init; }

    /// <summary>Hours between scrubs of a mirror; 0 for never.</summary>
    public double ScrubHours { get; init; }

    /// <summary>Requested device number; −1 for any.</summary>
    public int DeviceId { get; init; } = -1;

    /// <summary>Size of a memory or null target.</summary>
    public long SizeBytes { get; init; }

    public bool ReadOnly { get; init; }

    /// <summary>Logical block; 0 for the image's own.</summary>
    public int BlockBytes { get; init; }

    [JsonConverter(typeof(JsonStringEnumConverter<DirectMode>))]
    public DirectMode Direct { get; init; }

    public int Queues { get; init; } = 1;

    /// <summary>Loops that serve requests. Settable, so that a state file may omit it.</summary>
    public int Loops { get; set; } = 1;

    /// <summary>Further loops that only fetch and commit.</summary>
    public int FetchLoops { get; init; }

    public int Depth { get; init; } = 128;

    /// <summary>Whether writes are copied before they go to the image.</summary>
    public bool WriteCopy { get; init; } = true;

    /// <summary>Whether to use registered request pages if the kernel supports them.</summary>
    public bool AutoBuffers { get; init; } = true;

    /// <summary>The data path that is forced; null for the best.</summary>
    [JsonConverter(typeof(JsonStringEnumConverter<UblkDataPath>))]
    public UblkDataPath? DataPath { get; init; }

    /// <summary>Payload memory of each loop in bytes.</summary>
    public long PoolBytes { get; init; } = 32L << 20;

    /// <summary>Request time limit in seconds; 0 for none.</summary>
    public double RequestTimeoutSeconds { get; init; }

    /// <summary>Processor for the first loop, and the next ones for the others; null for any.</summary>
    public int? Processor { get; init; }

    /// <summary>Absolute path of a symbolic link to the device; null for none.</summary>
    public string? Link { get; init; }

    /// <summary>An additional NBD export of the target; null for none.</summary>
    public NbdOffer? Nbd { get; init; }

    /// <summary>The operator says that the images are raw, whatever they look like.</summary>
    [JsonIgnore]
    public bool IsRaw { get; init; }

    /// <summary>The operator accepts a mirror that was rolled back; for this start only.</summary>
    [JsonIgnore]
    public bool AcceptsRollback { get; init; }

    /// <summary>The waiting device that this start takes over; null for none.</summary>
    [JsonIgnore]
    public int? TakenOverId { get; init; }

    /// <summary>A human-readable description of the target.</summary>
    [JsonIgnore]
    public string Subject => Target switch
    {
        LocalTargetKind.Image => Image,
        LocalTargetKind.Mirror => $"mirror of {string.Join(", ", Images)}",
        _ => Target.ToString(),
    };

    /// <summary>Its image, or those of its mirror.</summary>
    [JsonIgnore]
    public IReadOnlyList<string> Files => Target == LocalTargetKind.Image ? [Image] : Images;

    /// <summary>The same for all paths of a file, which links and bind mounts give it.</summary>
    public static string IdentityOf(string image) => PathStatus.BlockDeviceAt(image) ??
        (FileFacts.At(image) is { Identity: var file }
            ? $"{PathStatus.DeviceOf(image)} {file.Inode} {file.BirthNs}" : image);
}
