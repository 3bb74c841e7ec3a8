namespace Ublk.Frontend.VhostUser;

/// <summary>The requests of a front-end that are served. Source: QEMU, docs/interop/vhost-user.rst.</summary>
internal enum VhostUserRequest : uint
{
    GetFeatures = 1,
    SetFeatures = 2,
    SetOwner = 3,
    ResetOwner = 4,
    SetMemTable = 5,
    SetLogBase = 6,
    SetLogFd = 7,
    SetVringNum = 8,
    SetVringAddr = 9,
    SetVringBase = 10,
    GetVringBase = 11,
    SetVringKick = 12,
    SetVringCall = 13,
    SetVringErr = 14,
    GetProtocolFeatures = 15,
    SetProtocolFeatures = 16,
    GetQueueNum = 17,
    SetVringEnable = 18,
    SetBackendReqFd = 21,
    GetConfig = 24,
    SetConfig = 25,
    GetInflightFd = 31,
    SetInflightFd = 32,
    GetMaxMemSlots = 36,
    AddMemReg = 37,
    RemMemReg = 38,
}

/// <summary>The VHOST_USER_PROTOCOL_F_ bits that are offered.</summary>
[Flags]
internal enum ProtocolFeatures : ulong
{
    Mq = 1 << 0,
    LogShmfd = 1 << 1,
    ReplyAck = 1 << 3,
    BackendReq = 1 << 5,
    Config = 1 << 9,
    InflightShmfd = 1 << 12,
    ConfigureMemSlots = 1 << 15,
    All = Mq | LogShmfd | ReplyAck | BackendReq | Config | InflightShmfd | ConfigureMemSlots,
}

/// <summary>Feature bits of the device. Sources: virtio 1.2, sections 5.2.3 and 6, and vhost-user.</summary>
[Flags]
internal enum VirtioFeatures : ulong
{
    None = 0,
    SegMax = 1 << 2,
    ReadOnly = 1 << 5,
    BlkSize = 1 << 6,
    Flush = 1 << 9,
    Topology = 1 << 10,
    Mq = 1 << 12,
    Discard = 1 << 13,
    WriteZeroes = 1 << 14,
    LogAll = 1 << 26,
    IndirectDesc = 1 << 28,
    EventIdx = 1 << 29,
    ProtocolFeatures = 1 << 30,
    Version1 = 1ul << 32,
}

/// <summary>A front-end or its guest has broken a rule. The message says which.</summary>
internal sealed class VhostUserException(string message) : IOException(message);
