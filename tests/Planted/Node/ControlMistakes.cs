namespace Ublk.Node;

/// <summary>
/// Mistakes that the controller makes on purpose where a test asks for one, so that it is known that the
/// simulation of it sees them.
/// </summary>
internal enum ControlMistake
{
    /// <summary>None: everything is done as it should be.</summary>
    None,
    /// <summary>After it stood still itself, it takes everybody else for silent.</summary>
    StandstillIgnored,
    /// <summary>It decides although it hears no majority of those that keep the metadata.</summary>
    MinorityDecides,
    /// <summary>A node that only others hear is silent to it.</summary>
    OthersNotAsked,
    /// <summary>A daemon that is started anew has lost its volumes before it can speak.</summary>
    RestartIsDeath,
    /// <summary>A volume that operators attach is attached elsewhere.</summary>
    ManualIsMoved,
    /// <summary>A volume may be attached elsewhere as often as its nodes come and go.</summary>
    PauseIgnored,
    /// <summary>A node that is to take nothing new gets a volume.</summary>
    StandingIgnored,
    /// <summary>A node without a ublk driver gets a volume that was a device.</summary>
    DeviceIgnored,
    /// <summary>A silent node gets a volume.</summary>
    SilentNodeChosen,
    /// <summary>A volume is attached where too few of its replicas are there.</summary>
    QuorumIgnored,
    /// <summary>What was decided counts, whatever has become of the volume since.</summary>
    EpochNotCompared,
    /// <summary>What has failed once is never tried again.</summary>
    NeverTriedAgain,
    /// <summary>Replicas are given up as soon as their node is silent.</summary>
    RebuiltAtOnce,
    /// <summary>A replica is given up although too few others are in sync.</summary>
    InSyncIgnored,
    /// <summary>What was begun by somebody who is gone stays as it is.</summary>
    UnfinishedLeft,
}

/// <summary>Selects the mistake that the edited sources make.</summary>
internal static class ControlMistakes
{
    /// <summary>The mistake that code on this thread makes.</summary>
    [field: ThreadStatic]
    public static ControlMistake Made { get; set; }

    /// <summary>Whether a mistake is the selected one.</summary>
    /// <param name="mistake">The mistake.</param>
    public static bool Make(ControlMistake mistake) => Made == mistake;
}
