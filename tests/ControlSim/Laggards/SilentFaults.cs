namespace Ublk.ControlSim;

/// <summary>A fault of a node's metadata that its daemon does not know of. Its heartbeats go on.</summary>
internal enum Silence
{
    /// <summary>It learns nothing more, as with a hung disk or a link that is too slow.</summary>
    HungLog,
    /// <summary>Its log hears no leader, but it takes the state from the other voters.</summary>
    ClosedLogPort,
}

internal static class SilentFaults
{
    public static Fault[] All { get; } = [Of(Silence.HungLog), Of(Silence.ClosedLogPort)];

    private static Fault Of(Silence kind) => Fault.Switch($"{kind}", (disk, isOn) =>
    {
        disk.Host.Silence = isOn ? kind : null;
        disk.Host.SilentRevision = disk.Host.Saved.Revision;
    }) with { Delays = true };
}
