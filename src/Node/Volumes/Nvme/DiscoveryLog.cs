using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Frontend.Nvme;

namespace Ublk.Node.Volumes.Nvme;

/// <summary>
/// Lists where a host's volumes are. nvme-cli connects in that order, and waits 3 s for each path to a dead
/// node. So the writers come first, and silent nodes last. Any thread.
/// </summary>
internal sealed class DiscoveryLog(VolumeServices host, IRpcClient rpcs)
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_answerLimit = TimeSpan.FromSeconds(1);

    private volatile HashSet<uint> _silent = [];

    // Only voters get heartbeats, so the nodes are asked, and only while a host is listening.
    private volatile bool _isWatched;

    public async Task RunAsync(CancellationToken ending)
    {
        while (true)
        {
            await Task.Delay(s_period, host.Time, ending);
            if (_isWatched)
            {
                _isWatched = false;
                await FindSilentAsync();
            }
        }
    }

    /// <summary>Returns a function that gives the present entries, and never blocks.</summary>
    public async Task<Func<NvmeDiscoveryEntry[]>> OpenAsync(string nqn)
    {
        if (host.Metadata.State.Volumes.Any(volume => volume.Attachment?.Nvme == nqn))
        {
            await FindSilentAsync();
        }

        (ulong Revision, NodeContact[]? Contacts, HashSet<uint>? Silent) seen = default;
        NvmeDiscoveryEntry[] entries = [];
        return () =>
        {
            (ClusterState state, HashSet<uint> silent) = (host.Metadata.State, _silent);
            if (seen != (state.Revision, host.Addresses.Contacts, silent))
            {
                seen = (state.Revision, host.Addresses.Contacts, silent);
                entries = EntriesOf(state, nqn, silent);
            }

            if (entries.Length > 0)
            {
                _isWatched = true;
            }

            return entries;
        };
    }

    private NvmeDiscoveryEntry[] EntriesOf(ClusterState state, string nqn, HashSet<uint> silent)
    {
        NvmePort[] ports = [.. NvmePort.All(state, host.Addresses)];
        return
        [
            .. from volume in state.Volumes
                where volume.Attachment?.Nvme == nqn
                from port in ports
                let isSilent = silent.Contains(port.Node.Id)
                orderby isSilent, port.Node.Id != volume.Attachment!.Node
                select new NvmeDiscoveryEntry(
                    Guid.Parse(volume.Id), ClusterRules.SlotOf(port.Node.Id), port.Host, port.Port, isSilent),
        ];
    }

    private async Task FindSilentAsync()
    {
        NodeRecord[] nodes = [.. NvmePort.All(host.Metadata.State, host.Addresses).Select(port => port.Node)];
        bool[] answers = await Task.WhenAll(nodes.Select(AnswersAsync));
        HashSet<uint> silent = [.. nodes.Where((_, index) => !answers[index]).Select(node => node.Id)];
        if (!silent.SetEquals(_silent))
        {
            _silent = silent;
        }
    }

    private async Task<bool> AnswersAsync(NodeRecord node)
    {
        try
        {
            // The request continues after the wait, so that its connection is ready for the next one.
            _ = await rpcs.AskAsync(node, NodeRpcs.Ping, Nothing.Value, CancellationToken.None)
                .WaitAsync(s_answerLimit, host.Time, CancellationToken.None);
            return true;
        }
        catch (Exception failure) when (failure is TimeoutException or CommandException)
        {
            return false;
        }
    }
}
