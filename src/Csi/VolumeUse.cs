using Ublk.Csi.Protocol;
using Mode = Ublk.Csi.Protocol.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Ublk.Csi;

/// <summary>How a volume is to be used: a capability that the driver supports.</summary>
/// <param name="Filesystem">Null for a raw block device.</param>
internal sealed record VolumeUse(string? Filesystem, IReadOnlyList<string> MountFlags, Mode Mode)
{
    public const string Ext4 = "ext4", Xfs = "xfs";

    /// <summary>Whether two nodes may have the volume, as a live migration needs.</summary>
    public bool IsShared => Mode == Mode.MultiNodeMultiWriter;

    public static VolumeUse Of(VolumeCapability? capability) =>
        ProblemOf(CsiErrors.Required(capability, "a capability")) is { } problem
            ? throw CsiErrors.Invalid(problem)
            : new(capability!.Mount?.FsType.ToLowerInvariant() is var type && type == "" ? Ext4 : type,
                capability.Mount?.MountFlags ?? [], capability.AccessMode.Mode);

    /// <summary>Null if it is supported.</summary>
    public static string? ProblemOf(VolumeCapability capability) => capability switch
    {
        { Mount: null, Block: null } or { AccessMode: null or { Mode: Mode.Unknown } } =>
            "a capability needs an access type and an access mode",
        { AccessMode.Mode: Mode.MultiNodeReaderOnly or Mode.MultiNodeSingleWriter } =>
            "a volume is on one node at a time; ask for ReadWriteOnce, and mount it read-only",
        { AccessMode.Mode: Mode.MultiNodeMultiWriter, Mount: not null } =>
            "two nodes would destroy a filesystem; ask for ReadWriteOnce, or for volumeMode Block",
        { Mount.FsType: var type } when type.ToLowerInvariant() is not ("" or Ext4 or Xfs) =>
            $"the filesystem '{type}' is not supported; use {Ext4} or {Xfs}",
        _ => null,
    };
}
