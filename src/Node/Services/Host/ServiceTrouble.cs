namespace Ublk.Node.Services.Host;

internal enum TroubleKind
{
    /// <summary>A unit or a mount does not run.</summary>
    Down,
    /// <summary>A filesystem has shut down, or has aborted its journal.</summary>
    DeadFilesystem,
    /// <summary>A mount point has something else than its volume.</summary>
    OtherDisk,
    NotPermitted,
    TooManyRestarts,
    /// <summary>The host has no carrier or no subnet for an address.</summary>
    NoLink,
    NoAddress,
    CheckFails,
    /// <summary>A unit waits for its restart, or systemd does not answer.</summary>
    NotServing,
    /// <summary>A unit starts or stops by itself.</summary>
    Changing,
}

/// <summary>What a host does about a failure if no other node takes the service.</summary>
internal enum Remedy
{
    Wait,
    Restart,
    Remount,
}

/// <summary>Something that is wrong with a started service.</summary>
internal sealed record ServiceTrouble(TroubleKind Kind, string Text)
{
    public Remedy Remedy => Kind switch
    {
        TroubleKind.NoLink or TroubleKind.OtherDisk => Remedy.Wait,
        TroubleKind.DeadFilesystem => Remedy.Remount,
        _ => Remedy.Restart,
    };

    /// <summary>For how long it may last before the service has failed.</summary>
    public TimeSpan PatienceWith(TimeSpan startLimit) => Kind switch
    {
        // Two checks in a row, so that a stop and a start by hand, or one failed write, are no failure.
        TroubleKind.Down or TroubleKind.DeadFilesystem or TroubleKind.NotPermitted => TimeSpan.FromSeconds(1),
        TroubleKind.TooManyRestarts => TimeSpan.Zero,

        // A link that is set up anew has no carrier for a few seconds.
        TroubleKind.NoLink or TroubleKind.NoAddress => TimeSpan.FromSeconds(10),

        // systemd restarts a unit on its host first, if the unit asks for that.
        TroubleKind.NotServing or TroubleKind.CheckFails => TimeSpan.FromSeconds(30),
        TroubleKind.Changing => startLimit,

        // No other node has what the units have written there, so the service must not move by itself.
        _ => TimeSpan.MaxValue,
    };
}
