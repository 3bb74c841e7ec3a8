using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.ControlPlane.Control;

/// <summary>A node that sends heartbeats.</summary>
/// <param name="Beat">Its last one.</param>
/// <param name="AliveMs">For how long it has been heard without a break.</param>
internal sealed record LiveNode(Heartbeat Beat, long AliveMs)
{
    /// <summary>The heartbeat that a node's report implies.</summary>
    public static LiveNode Of(NodeReport report) => new(
        new Heartbeat
        {
            Node = report.Node, Nonce = 1, HasDevices = report.HasDevices ?? true, IsPausing = false,
            Heard = [],
            NvmePaths = Heartbeat.VolumesOf(report.NvmePaths),
            Services = report.Services,
            Volumes =
            [
                .. report.Attachments.Select(one => new HeldVolume(
                    one.Volume, one.Stage == PrimaryStage.Serving,
                    [.. one.Places.Where(at => at.Stage == ReplicaStage.InSync).Select(at => at.Place)])),
            ],
        },
        AliveMs: 0);
}

/// <summary>What the controller would do about the volumes of a lost node.</summary>
/// <param name="Leader">The node that would decide; null if the metadata would have no majority.</param>
/// <param name="TakeOvers">
/// For each volume that would fail over: to which node, or null for a release, and after how long.
/// </param>
/// <param name="Notes">What the controller would say in the end, such as why a volume waits.</param>
internal sealed record FailoverForecast(
    uint? Leader, IReadOnlyDictionary<string, (uint? Node, long AfterMs)> TakeOvers,
    IReadOnlyList<ControlNote> Notes)
{
    /// <summary>
    /// Gives a new production controller the present heartbeats, stops those of one node, and lets its clock
    /// run. No rule of the controller is repeated here.
    /// </summary>
    /// <param name="lost">The node that dies.</param>
    /// <param name="nextLeader">The voter that would lead then; null for none.</param>
    public static FailoverForecast Of(
        ControlMoment now, IReadOnlyList<LiveNode> live, ControlOptions options, uint lost, uint? nextLeader)
    {
        NodeLink[] broken = [.. (now.BrokenLinks ?? []).Where(link => !link.Has(lost))];
        Dictionary<string, (uint?, long)> takeOvers = new(StringComparer.Ordinal);
        if (nextLeader is not { } leader)
        {
            return new FailoverForecast(null, takeOvers, []);
        }

        var controller = new ClusterController(leader, options);

        // The clock runs only for volumes that may fail over, and long only for one that has to pause first.
        VolumeRecord[] served =
        [
            .. now.State.Volumes.Where(
                volume => volume.Attachment?.Node == lost && volume.Failover != FailoverPolicy.Manual),
        ];
        bool mustPause = served.Any(volume => FailoverRules.ProblemOf(volume, now.UnixMs) is not null);
        live =
        [
            .. live.Where(node => !broken.Contains(NodeLink.Of(leader, node.Beat.Node)))
                .Select(node => node with { Beat = node.Beat with { Heard = [] } }),
        ];

        // The past counts, because the controller prefers nodes that have been steady. The node dies at 0.
        const long Period = ControlOptions.PeriodMs;
        long pastMs = Math.Min(live.Max(node => node.AliveMs), options.UnheardMs) / Period * Period;
        long endMs = options.SilenceMs + options.UnheardMs + (mustPause ? FailoverRules.LongestPauseMs : 0);
        HashSet<string> settled = new(StringComparer.Ordinal);
        for (long ms = -pastMs; ms <= endMs && settled.Count < served.Length; ms += Period)
        {
            foreach (LiveNode node in live.Where(one => ms > 0 ? one.Beat.Node != lost : -ms <= one.AliveMs))
            {
                controller.Hear(node.Beat, pastMs + ms);
            }

            var moment = new ControlMoment(now.State, now.Voters, ms > 0, pastMs + ms, now.UnixMs + ms)
            {
                Only = served, BrokenLinks = broken, Laggards = now.Laggards ?? [],
            };
            ControlPlan plan = controller.Decide(moment);
            foreach (ControlAction action in plan.Actions
                .Where(action => action is TakeOverAction or ReleaseAction))
            {
                takeOvers[action.Volume] = ((action as TakeOverAction)?.Command.Node, ms);
                _ = settled.Add(action.Volume);
            }

            foreach (AttachVolume part in plan.ServiceActions
                .SelectMany(action => (action.Command as PlaceService)?.Parts ?? []))
            {
                takeOvers[part.Volume] = (part.Node, ms);
                _ = settled.Add(part.Volume);
            }

            // The heartbeats stay the same, so only a pause can end a wait.
            settled.UnionWith(plan.Notes.Where(note => !mustPause && note.Kind == EventKinds.FailoverWaits)
                .SelectMany(note => now.State.ServiceOf(note.Subject) is { } service &&
                    service.HostIn(now.State) == lost
                        ? service.Definition.Volumes.Select(one => one.Volume) : [note.Subject]));
        }

        return new FailoverForecast(leader, takeOvers, controller.Notes);
    }
}
