namespace Ublk.Frontend.Nvme;

/// <summary>The kinds of protocol data unit (PDU) of NVMe/TCP.</summary>
internal enum PduType : byte
{
    ICReq = 0,
    ICResp = 1,
    H2CTermReq = 2,
    C2HTermReq = 3,
    Command = 4,
    Response = 5,
    H2CData = 6,
    C2HData = 7,
    R2T = 9,
}

[Flags]
internal enum PduFlags : byte
{
    None = 0,
    HeaderDigest = 1,
    DataDigest = 2,
    LastData = 4,
}

/// <summary>The "fatal error status" with which a controller ends a connection.</summary>
internal enum PduError : byte
{
    InvalidHeader = 1,
    OutOfSequence = 2,
    WrongDigest = 3,
    DataOutOfRange = 4,
    TooMuchData = 5,
    UnsupportedParameter = 6,
}

/// <summary>
/// The outcome of a command. Linux repeats a path error without limit, on any path. It passes an error with
/// <see cref="DoNotRetry"/> to its user, and deletes the path if that is the answer to Connect.
/// </summary>
internal enum NvmeStatus : ushort
{
    Success = 0,
    NamespaceNotReady = 0x082,
    ControllerBusy = 0x181,
    AuthenticationRequired = 0x191,
    PathInaccessible = 0x302,
    DoNotRetry = 0x4000,
    InvalidOpcode = 0x001 | DoNotRetry,
    InvalidField = 0x002 | DoNotRetry,
    InternalError = 0x006 | DoNotRetry,
    InvalidNamespace = 0x00b | DoNotRetry,
    OutOfSequence = 0x00c | DoNotRetry,
    InvalidDataLength = 0x00f | DoNotRetry,
    WriteProtected = 0x020 | DoNotRetry,
    OutOfRange = 0x080 | DoNotRetry,
    CapacityExceeded = 0x081 | DoNotRetry,
    TooManyEventRequests = 0x105 | DoNotRetry,
    InvalidLogPage = 0x109 | DoNotRetry,
    InvalidConnect = 0x182 | DoNotRetry,
    InvalidHost = 0x184 | DoNotRetry,
}

/// <summary>The names and limits of this implementation of NVMe over TCP.</summary>
public static class NvmeProtocol
{
    /// <summary>The subsystem that tells a host of the others.</summary>
    public const string DiscoveryName = "nqn.2014-08.org.nvmexpress.discovery";

    /// <summary>
    /// The highest namespace ID. Linux 6.1 visits every ID below the one in use in each scan, and all of them
    /// if a scan fails.
    /// </summary>
    public const uint MaxNamespace = ushort.MaxValue;

    /// <summary>The commands that a host may have open on its one I/O queue.</summary>
    public const int QueueDepth = 128;

    /// <summary>The longest write whose data comes with its command. It fits a database's page.</summary>
    internal const int MaxInlineBytes = 16 << 10;

    /// <summary>The same on the admin queue, as the specification fixes it.</summary>
    internal const int MaxAdminInlineBytes = 8 << 10;

    internal const int MaxTransferBytes = Uring.PayloadPool.MaxBlockBytes;
    internal const int CommonHeaderBytes = 8;
    internal const int ShortHeaderBytes = 24;
    internal const int InitializationBytes = 128;
    internal const int DigestBytes = 4;
    internal const uint Version = 0x10400;
    internal const long SecondNs = 1_000_000_000;

    /// <summary>The NVMe qualified name (NQN) of whatever has a UUID, such as a volume's subsystem.</summary>
    public static string NameOf(Guid id) => $"nqn.2014-08.org.nvmexpress:uuid:{id}";
}

/// <summary>A host has broken the rules of the transport, which ends its connection.</summary>
internal sealed class PduException(PduError error, string message) : IOException(message)
{
    public PduError Error => error;
}
