using Ublk.Uring;

namespace Ublk.Replication.Replica;

/// <content>Giving up the cached pages of an idle replica.</content>
internal sealed partial class ChecksumAccess
{
    /// <inheritdoc cref="ChecksumPages.TryEmpty"/>
    public bool TryEmptyCache(out IoBuffer unused)
    {
        unused = default;
        return _free.Count == _operations.Length && _pages.TryEmpty(out unused);
    }
}
