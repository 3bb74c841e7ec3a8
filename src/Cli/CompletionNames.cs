using System.CommandLine;
using Ublk.Cli.Snapshot;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli;

/// <summary>
/// Volume, node and snapshot names for shell completion. The lists are empty until they are fetched, and stay
/// empty if the daemon does not reply quickly.
/// </summary>
internal sealed class CompletionNames
{
    private static readonly TimeSpan s_limit = TimeSpan.FromMilliseconds(300);
    private static readonly TimeSpan s_remoteLimit = TimeSpan.FromSeconds(2);

    /// <summary>Names of nodes that were not removed.</summary>
    public IReadOnlyList<string> Nodes { get; private set; } = [];

    /// <summary>Names of volumes.</summary>
    public IReadOnlyList<string> Volumes { get; private set; } = [];

    /// <summary>Names of services.</summary>
    public IReadOnlyList<string> Services { get; private set; } = [];

    /// <summary>Snapshots, as VOLUME@NAME.</summary>
    public IReadOnlyList<string> Snapshots { get; private set; } = [];

    /// <summary>Fetches the names from the daemon.</summary>
    /// <param name="open">Makes its client.</param>
    /// <param name="wantsSnapshots">Whether to fetch the snapshots too, which asks every node.</param>
    public async Task AskAsync(Func<AdminClient> open, TimeProvider time, bool wantsSnapshots = false)
    {
        Nodes = Volumes = Services = Snapshots = [];
        try
        {
            using AdminClient cluster = open();
            using var limit = new CancellationTokenSource(cluster.IsRemote ? s_remoteLimit : s_limit, time);
            ClusterView status = await cluster.CallAsync(ClusterApi.Status, limit.Token);
            Nodes = [.. status.Nodes.Select(node => node.Name)];
            Volumes = [.. status.Volumes.Select(volume => volume.Name)];
            Services = [.. status.Services?.Select(service => service.Name) ?? []];
            if (wantsSnapshots)
            {
                SnapshotsView all = await cluster.CallAsync(SnapshotApi.Snapshots, limit.Token);
                Snapshots = [.. all.Snapshots.Select(SnapshotTables.NameOf)];
            }
        }
        catch (Exception failure) when (failure is OperationCanceledException || ExitCodes.Of(failure) is { })
        {
            // An error message would disturb the user's typing.
        }
    }

    /// <summary>An argument that names a volume.</summary>
    public Argument<string> Volume()
    {
        var name = new Argument<string>("NAME") { Description = "Name of the volume" };
        name.CompletionSources.Add(_ => Volumes);
        return name;
    }

    /// <summary>An argument that names a service.</summary>
    public Argument<string> Service()
    {
        var name = new Argument<string>("NAME") { Description = "Name of the service" };
        name.CompletionSources.Add(_ => Services);
        return name;
    }

    /// <summary>An argument that names a snapshot.</summary>
    public Argument<string> Snapshot()
    {
        var name = new Argument<string>("VOLUME@NAME") { Description = "The snapshot" };
        name.CompletionSources.Add(_ => Snapshots);
        return name;
    }

    /// <summary>An option that names a node.</summary>
    /// <param name="description">Its help text.</param>
    public Option<string?> NodeOption(string description)
    {
        var option = new Option<string?>("--node") { Description = description, HelpName = "NAME" };
        option.CompletionSources.Add(_ => Nodes);
        return option;
    }
}
