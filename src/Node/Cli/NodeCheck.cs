using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Daemon;
using Ublk.Node.Identity;

namespace Ublk.Node.Cli;

/// <summary>What the daemon of this host says of its node, where there is one.</summary>
internal static class NodeCheck
{
    private static readonly TimeSpan s_limit = TimeSpan.FromSeconds(5);

    /// <summary>Whether the node's certificate is renewed; null where no daemon answers that has a node.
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
                    $"that of node {own.Name} ends on {ClockGap.Text(end)} and cannot be renewed: {problem}",
                    "see which nodes keep the metadata and whether they answer: qublk node list")
                : new CheckReport("certificate", CheckReport.Ok,
                    $"that of node {own.Name} is good until {ClockGap.Text(end)}, and renewed before", null);
        }
        catch (Exception failure) when (
            failure is OperationCanceledException || ExitCodes.Of(failure) is not null)
        {
            return null;
        }
    }
}
