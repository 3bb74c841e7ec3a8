using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Volumes;

/// <summary>
/// Gives each caller a read of the metadata that begins after its call. Those that come during one read share
/// the next, because a node that starts has one caller for each volume. Any thread.
/// </summary>
internal sealed class SharedRead(Func<Task<ClusterState?>> read)
{
    private readonly Lock _lock = new();
    private Task<ClusterState?> _last = Task.FromResult<ClusterState?>(null);
    private bool _hasBegun = true;

    public Task<ClusterState?> NextAsync()
    {
        lock (_lock)
        {
            if (_hasBegun)
            {
                (_hasBegun, _last) = (false, ReadAfterAsync(_last));
            }

            return _last;
        }
    }

    private async Task<ClusterState?> ReadAfterAsync(Task before)
    {
        await before.ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        lock (_lock)
        {
            _hasBegun = true;
        }

        return await read();
    }
}
