using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Threading;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// Gives up the lead, once the proposals in flight have ended. The voter then votes but is no candidate for
/// some seconds: the election timeouts are fixed, so it could win every time.
/// </summary>
internal static class Resignation
{
    // For two elections, because the successor may resign too.
    private static readonly TimeSpan s_abstention = TimeSpan.FromSeconds(6);

    /// <param name="gate">Proposals hold its read lock.</param>
    public static async Task RunAsync(
        RaftCluster raft, AsyncReaderWriterLock gate, TimeProvider time, CancellationToken ending)
    {
        await gate.EnterWriteLockAsync(ending);
        try
        {
            // On a follower, the library would make the leader resign.
            if (raft.Leader is not { IsRemote: false } || !await ((ICluster)raft).ResignAsync(ending) ||
                !await raft.EnableStandbyModeAsync(ending))
            {
                return;
            }
        }
        finally
        {
            gate.Release();
        }

        await Task.Delay(s_abstention, time, ending);
        _ = await raft.RevertToNormalModeAsync(ending);
    }
}
