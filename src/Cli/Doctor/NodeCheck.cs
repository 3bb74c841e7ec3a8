using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.Node.Hosting;

namespace Ublk.Cli.Doctor;

/// <summary>Checks this host's node through its daemon, if one is running.</summary>
internal static class NodeCheck
{
    private static readonly TimeSpan s_limit = TimeSpan.FromSeconds(5);

    /// <summary>This host's node; null if no daemon replies or it has no node.</summary>
    public static async Task<NodeView?> OwnAsync(
        Func<CancellationToken, Task<ClusterView>> status, TimeProvider time)
    {
        using var limit = new CancellationTokenSource(s_limit, time);
        try
        {
            return (await status(limit.Token)).OwnNode();
        }
        catch (Exception failure) when (
            failure is OperationCanceledException || ExitCodes.Of(failure) is not null)
        {
            return null;
        }
    }

    /// <summary>Checks the renewal of a node's certificate; null if nothing is known of that.</summary>
    public static CheckReport? CertificateOf(NodeView? own)
    {
        if (own?.CertificateExpiresAt is not { } end)
        {
            return null;
        }

        if (own.CertificateProblem is { } problem)
        {
            return new CheckReport("certificate", CheckReport.Warning,
                $"the certificate of node {own.Name} expires on {ClockGap.Text(end)} and cannot " +
                $"be renewed: {problem}",
                "check that the metadata voters are reachable: qublk node list");
        }

        return new CheckReport("certificate", CheckReport.Ok,
            $"the certificate of node {own.Name} is valid until {ClockGap.Text(end)} and " +
            "is renewed automatically", null);
    }
}
