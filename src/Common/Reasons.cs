using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Common;

/// <summary>
/// The words by which a program tells apart failures of one exit code (docs/reference/api.md). They never
/// change.
/// </summary>
internal static class Reasons
{
    public const string NoSpace = "no-space";
    public const string TooFewNodes = "too-few-nodes";
    public const string Exists = "exists";
    public const string Attached = "attached";
    public const string OtherHolder = "other-holder";
    public const string Protected = "protected";
    public const string LabelsDiffer = "labels-differ";
    public const string Demoted = "demoted";
    public const string OldProgram = "old-program";

    /// <summary>The reason of a failure; null if its exit code says all that is known.</summary>
    public static string? Of(Exception failure) => failure switch
    {
        CommandException command => command.Reason,
        ReplicaStoreException { Error: ReplicaStoreError.NoSpace } or
            BlockImageException { Error: BlockImageError.NoSpace } or
            VolumeGrowthException { Error: VolumeGrowthError.NoSpace } or
            SystemCallException { Number: Errno.ENOSPC or Errno.EDQUOT } or
            IOException { HResult: Errno.ENOSPC or Errno.EDQUOT } => NoSpace,
        _ => null,
    };
}
