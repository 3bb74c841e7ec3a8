namespace Ublk.ControlPlane.Explain;

/// <content>The findings about what runs on a volume. Each volume of a service has the service's.</content>
internal static partial class FindingCode
{
    /// <summary>The volume is served, but its start hook has failed. Its users may not run.</summary>
    /// <remarks>Remove the cause, which the node's log shows. The node repeats the hook by itself.</remarks>
    public const string HookFailed = "hook-failed";

    /// <summary>The service runs, and passes its check.</summary>
    /// <remarks>No action is needed.</remarks>
    public const string ServiceRunning = "service-running";

    /// <summary>A unit, a mount or the check of the service has failed on its host.</summary>
    /// <remarks>
    /// The cluster tries other nodes. If none is left, remove the cause; the host keeps trying.
    /// </remarks>
    public const string ServiceFailed = "service-failed";

    /// <summary>The service is starting or stopping, or its host does not answer.</summary>
    /// <remarks>
    /// Wait. If it lasts, <c>qublk service explain SERVICE</c> shows its volumes' problems.
    /// </remarks>
    public const string ServiceNotRunning = "service-not-running";

    /// <summary>The service is neither checked nor failed over.</summary>
    /// <remarks>When the work is done, run <c>qublk service resume SERVICE</c>.</remarks>
    public const string ServicePaused = "service-paused";

    /// <summary>An operator has stopped the service.</summary>
    /// <remarks>To start it, run <c>qublk service start SERVICE</c>.</remarks>
    public const string ServiceStopped = "service-stopped";

    /// <summary>No other node could take the service over.</summary>
    /// <remarks>Install and permit its units and mount points on another node.</remarks>
    public const string ServiceNoSpare = "service-no-spare";

    /// <summary>Some node could not take the service over, but another one could.</summary>
    /// <remarks>No action is needed, unless that node is meant to run it.</remarks>
    public const string ServiceNodeUnfit = "service-node-unfit";

    /// <summary>The service has failed on another node within the last hour.</summary>
    /// <remarks>Remove the cause there, and test that with <c>qublk service move SERVICE NODE</c>.</remarks>
    public const string ServiceFailedBefore = "service-failed-before";
}
