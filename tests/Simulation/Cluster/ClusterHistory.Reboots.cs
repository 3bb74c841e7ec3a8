using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>Filesystems that fail without a reboot, reboots in order, and copied files.</content>
internal sealed partial class ClusterHistory
{
    private enum PowerCut
    {
        Sudden,
        AfterShutdown,
        OfFilesystem,
    }

    /// <summary>How many replicas have closed in order with intents, and lost nothing in a reboot.</summary>
    public int ExactReboots { get; private set; }

    /// <summary>The process of a node is killed, and then the filesystem of its replica fails.</summary>
    public void FailFilesystem(int node)
    {
        if (_hostOn[node] is { Machine: not null } host)
        {
            _world.Note($"the filesystem of replica {host.Place} fails");
            Stop(node, losesPower: false);
            host.FailFilesystem();
            _world.Lost(host.Place);
        }
    }

    /// <summary>A node closes its replica in order, and is then switched off.</summary>
    public void ShutDown(int node)
    {
        BeginShutdown(node);
        Until(() => !_nodes[node].IsPowered);
    }

    /// <summary>Copies take the place of the files of a replica whose process has ended.</summary>
    public void CopyFiles(int place)
    {
        _world.Note($"the files of replica {place} are copied");
        _hosts[place].CopyFiles();
        _world.Lost(place);
    }

    private void CutPower(int node, PowerCut form)
    {
        switch (form)
        {
            case PowerCut.AfterShutdown:
                BeginShutdown(node);
                break;
            case PowerCut.OfFilesystem:
                FailFilesystem(node);
                break;
            default:
                Stop(node, losesPower: true);
                break;
        }
    }

    private PowerCut DrawFormOfPowerCut() =>
        _options.HasRemounts ? (PowerCut)_random.Below(3) : PowerCut.Sudden;

    private void BeginShutdown(int node)
    {
        if (_hostOn[node] is { Machine: not null, IsClosing: false } host && !_nodes[node].IsFrozen)
        {
            _world.Note($"replica {host.Place} closes in order");
            host.BeginClose();
            SwitchOffWhenClosed(host);
        }
    }

    private void SwitchOffWhenClosed(ReplicaHost host) => host.Node.After(LatencyModel.Millisecond, () =>
    {
        if (host.Machine is { IsClosed: true } machine)
        {
            bool isExact = host.PromiseExactReturn();
            ExactReboots += isExact && machine.State.Intents.Count > 0 ? 1 : 0;
            Stop(host.Node.Index, losesPower: true, losesNothing: isExact);
        }
        else if (host.Machine is not null)
        {
            SwitchOffWhenClosed(host);
        }
    });
}
