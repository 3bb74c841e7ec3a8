namespace Ublk.ControlSim;

/// <summary>A fault of a node's metadata that its daemon does not know of. Its heartbeats go on.</summary>
internal enum Silence
{
    /// <summary>It learns nothing more, as with a hung disk.</summary>
    HungLog,
    /// <summary>Its log hears no leader, but it takes the state from the other voters.</summary>
    ClosedLogPort,
    /// <summary>Its log hears the leader, but needs seconds for each entry. Its state is current.</summary>
    SlowLink,
    /// <summary>It gets no heartbeats and no requests, but its log works.</summary>
    ClosedPeerPort,
}

internal static class SilentFaults
{
    /// <summary>What an entry takes on a slow link.</summary>
    public const int EntryMs = 6000;

    /// <summary>The longest time until an idle voter writes to its disk.</summary>
    public const int TouchMs = 5000;

    /// <summary>Those that last until somebody mends them.</summary>
    public static Fault[] Lasting { get; } = [.. Enum.GetValues<Silence>().Select(Of)];

    /// <summary>A power cut, after which a voter's log reads as zeros. Two would need a recovery.</summary>
    public static Fault ZeroedLog { get; } = new("zero a log", disk =>
    {
        Host host = disk.Host;
        host.Kill();
        if (host.Cluster.Voters.Contains(host) && host.Cluster.Voters.Count(one => one.CanVoteAgain) == 3)
        {
            host.LogRevision = 0;
        }

        return host.Start;
    });

    /// <summary>Those that strike among commands. The checks know no links of one direction.</summary>
    public static Fault[] All { get; } =
        [Of(Silence.HungLog), Of(Silence.ClosedLogPort), Of(Silence.SlowLink), ZeroedLog];

    private static Fault Of(Silence kind) => Fault.Switch($"{kind}", (disk, isOn) =>
    {
        disk.Host.Silence = isOn ? kind : null;
        disk.Host.SilentRevision = disk.Host.Saved.Revision;
        disk.Host.SilentSinceMs = disk.Host.Cluster.World.NowMs;
    }) with { Delays = true };
}
