namespace Ublk.ControlSim;

/// <summary>
/// The cluster names a link that stays broken. Its operator mends that only where no choice of a leader or a
/// host can do without it, so the other checks judge the progress beside it.
/// </summary>
internal sealed class LinkCheck(World world) : Check
{
    private readonly HashSet<string> _named = new(StringComparer.Ordinal);
    private bool _isOneWay;
    private bool _isMended;

    /// <summary>The hosts of the link, the older node first; null until it breaks.</summary>
    public (Host Low, Host High)? Ends { get; private set; }

    /// <summary>Whether the link fails only in one direction, so that a voter still hears a host.</summary>
    public bool PassesHeartbeat(Host from, Host to) =>
        _isOneWay && !_isMended && !from.IsCutOff && !to.IsCutOff && !from.Cluster.Voters.Contains(from) &&
        (Ends == (from, to) || Ends == (to, from));

    public void Break(Host one, Host other)
    {
        _isOneWay = world.Random.OneIn(3);
        Ends = one.Id < other.Id ? (one, other) : (other, one);
        Ends.Value.Low.Unreached.Add(Ends.Value.High);
    }

    public override void OnEvent(Daemon daemon, EventKind kind, string subject)
    {
        if (kind == EventKinds.LinkBroken)
        {
            _ = _named.Add(subject);
        }
    }

    public override IEnumerable<Failure> Unsettled(Cluster cluster) =>
        Ends is var (low, high) && AwaitsName(low, high)
            ? [new Failure("link is never named", $"{low.Name} does not reach {high.Name}")] : [];

    public override Task RemedyAsync(Step step)
    {
        Cluster cluster = step.Cluster;
        if (!_isMended && Ends is var (low, high) && !AwaitsName(low, high) &&
            (!cluster.Voters.Exists(voter => cluster.MayLead(voter) && voter != low && voter != high) ||
                step.State.Volumes.Any(volume => Needs(volume, low, high))))
        {
            world.Trace?.Invoke($"the link between {low.Name} and {high.Name} is mended");
            world.Checks.ForEach(check => check.OnFault(cluster));
            _isMended = low.Unreached.Remove(high);
            cluster.Stir();
        }

        return Task.CompletedTask;
    }

    // Heartbeats go only to voters, so a link between two other nodes stays unknown.
    private static bool IsKnown(Host low, Host high) =>
        low.Cluster.Voters.Exists(voter => voter == low || voter == high);

    private static bool Needs(VolumeRecord volume, Host low, Host high)
    {
        Cluster cluster = low.Cluster;
        bool IsCutOff(Host writer) => volume.Replicas.Select(one => cluster.HostOf(one.Node))
            .Any(host => !host.IsLost && !writer.Reaches(host));

        // The cluster moves no volume that is in use, and it places a new replica without regard to links.
        if (volume.Attachment is { } writer &&
            (!writer.IsTemporary || volume.Replicas.Any(one => !volume.IsWanted(one.Id))))
        {
            return cluster.HostOf(writer.Node) is { IsLost: false } host ? IsCutOff(host) : !HasWriter();
        }

        return !HasWriter() || (!IsKnown(low, high) && (IsCutOff(low) || IsCutOff(high)));

        bool HasWriter() => cluster.State.Nodes.Where(node => node.TakesData)
            .Select(node => cluster.HostOf(node.Id)).Any(host => !host.IsLost && !IsCutOff(host));
    }

    // Only a leader tells of a link.
    private bool AwaitsName(Host low, Host high) => !_isMended && IsKnown(low, high) &&
        low is { IsUp: true, IsMember: true } && high is { IsUp: true, IsMember: true } &&
        low.Cluster.Voters.Exists(low.Cluster.MayLead) && !_named.Contains(high.Name);
}
