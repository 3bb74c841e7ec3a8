using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Daemon;
using Ublk.Node.Identity;

namespace Ublk.Node.Cli;

/// <summary>Checks this host's node through its daemon, if one is running.</summary>
internal static class NodeCheck
{
    private static readonly TimeSpan s_limit = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Checks the renewal of the node's certificate; null if no daemon replies or it has no node.
    /// </summary>
    /// <param name="daemon">The daemon.</param>
    /// <param name="time">Clock.</param>
    public static async Task<CheckReport?> CertificateAsync(IClusterOperations daemon, TimeProvider time)
    {
        using var limit = new CancellationTokenSource(s_limit, time);
        try
        {
            ClusterView cluster = await daemon.StatusAsync(limit.Token).ConfigureAwait(false);
            NodeView? own = cluster.Nodes.FirstOrDefault(node => node.Name == cluster.Node);
            return own?.CertificateExpiresAt is not { } end ? null
                : own.CertificateProblem is { } problem
                ? new CheckReport("certificate", CheckReport.Warning,
                    $"the certificate of node {own.Name} expires on {ClockGap.Text(end)} and cannot " +
                    $"be renewed: {problem}",
                    "check that the metadata voters are reachable: qublk node list")
                : new CheckReport("certificate", CheckReport.Ok,
                    $"the certificate of node {own.Name} is valid until {ClockGap.Text(end)} and " +
                    "is renewed automatically", null);
        }
        catch (Exception failure) when (
            failure is OperationCanceledException || ExitCodes.Of(failure) is not null)
        {
            return null;
        }
    }
}
