using Ublk.Common;

namespace Ublk.Backups;

/// <summary>The disk of a store has no space left.</summary>
internal sealed class StoreFullException(string address, Exception cause) : IOException(
    $"the disk of {address} is full; free some space, or see 'qublk backup prune --help'", cause);

/// <summary>This user may not use a store.</summary>
internal sealed class StoreRefusedException(string message, Exception cause)
    : IOException(message, cause), IHasExitCode
{
    public ExitCode Code => ExitCode.NoPermission;
}

/// <summary>A store's directory has gone while it was in use. That says nothing about its objects.</summary>
internal sealed class StoreGoneException(string address) : IOException(
    $"{address} was unmounted, moved or deleted meanwhile; check it, and repeat the command"), IHasExitCode
{
    public ExitCode Code => ExitCode.Failure;
}
