namespace Ublk.ControlSim;

/// <summary>A link between two nodes that stays broken while the cluster has work to do.</summary>
internal static class LinkVerbs
{
    // Until then, the voters need not have noticed it.
    private const int NoticeMs = 5000;

    public static Verb[] All { get; } =
    [
        new("a link breaks for good", 1, step => BreakAsync(step, step.Cluster.HostOf(step.Node.Id))),
        new("a replica is cut off, and another lost", 3, StrandAsync),
    ];

    private static Task BreakAsync(Step step, Host host)
    {
        LinkCheck check = step.World.Check<LinkCheck>();
        if (check.Ends is not null)
        {
            throw new CommandException(ExitCode.Busy, "the cluster promises to survive only one broken link");
        }

        var lasting = new Fault("break a link for good", _ =>
        {
            check.Break(host, Fault.PartnerOf(host));
            return null;
        }) { Delays = true };
        return lasting.RunAsync(host.Disks[0], NoticeMs);
    }

    private static async Task StrandAsync(Step step)
    {
        _ = step.Prefer(one => one.Replicas.Count > 2);
        Host[] hosts = [.. step.Volume.Replicas.Select(one => step.Cluster.HostOf(one.Node))];
        Host cut = step.Random.Pick(hosts);
        await BreakAsync(step, cut);
        await step.World.Time.DelayAsync(step.Random.Next(12_000));
        Host lost = step.Random.Pick(hosts.Where(one => one != cut && one != step.Cluster.Leader?.Host));
        await Fault.Named("lose node").RunAsync(lost.Disks[0], lastsMs: 0);
    }
}
