using Ublk.Uring;

namespace Ublk.Replication.Runtime.Relaying;

/// <summary>
/// Keeps the payloads that wait in a relay within half of the units of their pool. So the writer's own
/// session always gets memory again, also for its longest payload.
/// </summary>
internal sealed class RelayQuota(long poolBytes)
{
    private readonly Dictionary<int, int> _blocksByUnit = [];

    public bool TryAdd(in IoBuffer payload)
    {
        if (!_blocksByUnit.TryGetValue(payload.Unit, out int blocks) &&
            _blocksByUnit.Count >= poolBytes / PayloadPool.MaxBlockBytes / 2)
        {
            return false;
        }

        _blocksByUnit[payload.Unit] = blocks + 1;
        return true;
    }

    public void Remove(in IoBuffer payload)
    {
        if (--_blocksByUnit[payload.Unit] == 0)
        {
            _ = _blocksByUnit.Remove(payload.Unit);
        }
    }
}
