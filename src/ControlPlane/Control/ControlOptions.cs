namespace Ublk.ControlPlane.Control;

/// <summary>The controller's timeouts, in milliseconds, and limits.</summary>
internal sealed record ControlOptions
{
    /// <summary>
    /// Heartbeat interval: as long as the silence timeout below allows. Each heartbeat is a request to every
    /// other metadata voter, and an idle daemon may use only 1 % of a processor in total.
    /// </summary>
    public const int PeriodMs = 600;

    /// <summary>
    /// How long a volume's host may be silent before failover: three heartbeats. Its lease (2 s) must expire
    /// anyway, so a slightly shorter timeout adds no delay, and gives a restarted daemon time to send a
    /// heartbeat.
    /// </summary>
    public int SilenceMs { get; init; } = 3 * PeriodMs;

    /// <summary>
    /// The silence timeout for a daemon that announced a clean stop (usually followed by a restart), or that
    /// has started and will soon serve.
    /// </summary>
    public int PausingMs { get; init; } = 10_000;

    /// <summary>
    /// The silence timeout for a host that no reachable node has ever heard: after a power cut some hosts
    /// take longer to boot.
    /// </summary>
    public int UnheardMs { get; init; } = 60_000;

    /// <summary>
    /// How long an NVMe host may be connected to other nodes but not to its volume's, before the volume moves
    /// to one of those. By default, a host reconnects every 10 s.
    /// </summary>
    public int PathlessMs { get; init; } = 15_000;

    /// <summary>
    /// How long a link is broken, beyond <see cref="SilenceMs"/>, before that is an event and a leader gives
    /// way. An election stops changes for 2 s, which is too much for a few lost heartbeats.
    /// </summary>
    public int BrokenLinkMs { get; init; } = 6000;

    /// <summary>
    /// How long a node may lack a change of the metadata, or a voter its leader, before it counts as failed.
    /// An election and a commit on a disk whose syncs take 2 s must fit.
    /// </summary>
    public int LagMs { get; init; } = 8000;

    /// <summary>
    /// How long a host that has got a volume by a failover may get nowhere with it, before the next is tried.
    /// </summary>
    public int StuckHostMs { get; init; } = 15_000;

    /// <summary>
    /// The same for a host that has not even learned of the failover, once the volume may fail over again. It
    /// spares the volume a second long wait after an election.
    /// </summary>
    public int DeafHostMs { get; init; } = 3000;

    /// <summary>
    /// How long a host has neither a lease nor a leader before it stops a volume's users: 5 s by default, by
    /// when the others have failed the volume over if they can.
    /// </summary>
    public int IsolationMs => SilenceMs + 3200;

    /// <summary>How long a node may be down before its replicas are rebuilt elsewhere; 0 for never.</summary>
    public long RebuildMs { get; init; } = 600_000;

    /// <summary>Delay before a failed action is retried.</summary>
    public int RetryMs { get; init; } = 2000;

    /// <summary>How many copies a disk receives at a time.</summary>
    public int RebuildSlots { get; init; } = 2;

    /// <summary>How long work that has begun may stand still before it is given up.</summary>
    public long PatienceMs => RebuildMs is > 0 and < 600_000 ? RebuildMs : 600_000;
}
