using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Targets;

/// <summary>A request to a target while a file carries it out: who asked, and what they call it.</summary>
/// <param name="completion">Hears of the end.</param>
/// <param name="token">From the request.</param>
/// <param name="hasClientPages">Whether its bytes lie where the client has put them.</param>
internal readonly struct TargetRequest(IBlockCompletion completion, ulong token, bool hasClientPages = false)
    : IFileCompletion
{
    /// <inheritdoc/>
    public void OnFileCompleted(int result) => completion.OnBlockCompleted(token,
        result == -Errno.EINVAL && hasClientPages
            ? BlockStatus.NeedsMemory : BlockStatusMap.FromResult(result));
}
