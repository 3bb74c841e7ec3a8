namespace Ublk.ControlPlane;

/// <summary>
/// Mistakes that a test can plant in the controller, to prove that the simulation detects them.
/// </summary>
internal enum ControlMistake
{
    /// <summary>None: everything is done as it should be.</summary>
    None,
    /// <summary>After its own freeze, the controller considers all other nodes silent.</summary>
    StandstillIgnored,
    /// <summary>The controller decides without reaching a majority of the metadata nodes.</summary>
    MinorityDecides,
    /// <summary>A node counts as silent although other nodes still reach it.</summary>
    OthersNotAsked,
    /// <summary>A restarting daemon loses its volumes before it can send a heartbeat.</summary>
    RestartIsDeath,
    /// <summary>A volume with manual failover is moved automatically.</summary>
    ManualIsMoved,
    /// <summary>A late release detaches the node that has got the volume meanwhile.</summary>
    SuccessorReleased,
    /// <summary>A volume may be attached elsewhere as often as its nodes come and go.</summary>
    PauseIgnored,
    /// <summary>A node that must not take new volumes gets one.</summary>
    StandingIgnored,
    /// <summary>A node without a ublk driver gets a volume that was a device.</summary>
    DeviceIgnored,
    /// <summary>A silent node gets a volume.</summary>
    SilentNodeChosen,
    /// <summary>A volume is attached although too few of its replicas are reachable.</summary>
    QuorumIgnored,
    /// <summary>A decision is applied even if the volume has changed since.</summary>
    EpochNotCompared,
    /// <summary>A failed action is never retried.</summary>
    NeverTriedAgain,
    /// <summary>A witness gets a volume.</summary>
    WitnessChosen,
}

/// <summary>Selects the mistake that the edited sources make.</summary>
internal static class ControlMistakes
{
    /// <summary>The mistake that code on this thread makes.</summary>
    [field: ThreadStatic]
    public static ControlMistake Made { get; set; }

    /// <summary>Whether a mistake is the selected one.</summary>
    public static bool Make(ControlMistake mistake) => Made == mistake;
}
