using System.Text.RegularExpressions;

namespace Ublk.ControlSim;

/// <summary>The operator who types what 'volume explain' advises, in a finding's command or text.</summary>
internal static partial class Adviser
{
    // Advice whose condition may not hold, that needs keys or files, or that the checks' own remedies give.
    private static readonly string[] s_passedOver =
    [
        "volume accept-loss", "node join", "node remove", "node clean", "node maintain", "node uncordon",
        "job cancel", "token create", "upgrade plan", "cluster set", "backup schedule", "backup run",
        "backup verify", "snapshot rollback", "snapshot delete", "snapshot schedule", "standby promote",
        "standby delete", "standby create", "standby set", "disk add",
    ];

    public static async Task FollowAsync(Step step)
    {
        Explanation explanation = await step.World.Check<HealthCheck>().ExplainAsync(step);
        string line = step.Random.Pick(explanation.Findings
            .SelectMany(one => Command().Matches($"{one.Command}; {one.Text}")).Select(one => one.Value));
        step.World.Trace?.Invoke($"types: {line}");
        await TypeAsync(step, line.Split(' ')[1..]);
    }

    private static Task TypeAsync(Step step, string[] words)
    {
        string[] All(string option) => [.. words.Skip(1).Where((_, at) => words[at] == option)];
        string? node = All("--node").FirstOrDefault();
        int? quorum = All("--quorum") is [var count] ? int.Parse(count) : null;
        bool isForced = words.Contains("--force");
        return words switch
        {
            ["volume", "attach", var volume, ..] => step.CallAsync(
                VolumeApi.AttachVolume.For(volume),
                new()
                {
                    Node = node, Ublk = !words.Contains("--takeover"),
                    TakesOver = words.Contains("--takeover"),
                }),
            ["volume", "detach", var volume, ..] =>
                step.CallAsync(VolumeApi.DetachVolume.For(volume), new(isForced)),
            ["volume", "move", var volume, var to, ..] =>
                step.CallAsync(VolumeApi.MoveVolume.For(volume), new(to)),
            ["volume", "unshare", var volume, var from, ..] =>
                step.CallAsync(VolumeApi.UnshareVolume.For(volume), new(from, isForced)),
            ["volume", "delete", var volume, ..] => step.CallAsync(VolumeApi.DeleteVolume.For(volume)),
            ["volume", "resolve", var volume, var choice, ..] =>
                step.CallAsync(VolumeApi.ResolveVolume.For(volume), new(Resumes: choice == "--resume")),
            ["volume", "scrub", var volume, ..] => step.CallAsync(VolumeApi.ScrubVolume.For(volume)),
            ["volume", "add-replica", ..] => VolumeVerbs.AddReplicaAsync(step, new(node, quorum ?? 0)),
            ["volume", "remove-replica", _, var replica, ..] =>
                VolumeVerbs.RemoveReplicaAsync(step, uint.Parse(replica)),
            ["volume", "replace-replica", _, var replica, ..] =>
                VolumeVerbs.ReplaceReplicaAsync(step, uint.Parse(replica), node),
            ["volume", "set", ..] => VolumeVerbs.SetAsync(step, new()
            {
                WriteQuorum = quorum, Degrade = All("--degrade") is ["auto"] ? DegradePolicy.Auto : null,
                Failover = All("--failover") is ["auto"] ? FailoverPolicy.Auto : null,
            }),
            ["volume", "accept-loss", var volume, ..] when AreOthersLost(step, All("--keep")) =>
                AcceptLossAsync(step, volume, new(All("--keep"), All("--is-off"))),
            ["service", "move", var service, ..] =>
                step.CallAsync(ServiceApi.MoveService.For(service), new(IsForced: isForced)),
            ["service", "stop", var service, ..] =>
                step.CallAsync(ServiceApi.StopService.For(service), new(IsForced: isForced)),
            ["service", "start", var service] => step.CallAsync(ServiceApi.StartService.For(service), new()),
            ["service", "resume", var service] => step.CallAsync(ServiceApi.ResumeService.For(service)),
            ["restart", _, "on", "node", var name, ..] =>
                Fault.Stop.RunAsync(step.Cluster.Hosts.FindLast(host => host.Name == name)!.Disks[0], 500),
            ["job", "cancel", var job]
                when step.State.Jobs.Any(one => $"{one.Id}" == job && !one.IsUnasked) =>
                step.CallAsync(ClusterApi.CancelJob.For(job)),
            ["node", "drain", var name, ..] => step.CallAsync(NodeApi.DrainNode.For(name), new()),
            ["node", "clean", var name] => step.CallAsync(NodeApi.CleanNode.For(name), new()),
            ["node", "remove", var name] when IsLost(step, name) =>
                step.CallAsync(NodeApi.RemoveNode.For(name)),
            ["node", "uncordon", var name] => step.CallAsync(NodeApi.UncordonNode.For(name)),
            ["node", "maintain", var name, "--end"] => step.CallAsync(NodeApi.EndMaintenance.For(name)),
            ["node", "join", .., "--replaces", var name] when IsLost(step, name) =>
                NodeVerbs.JoinAsync(step, name),
            _ when s_passedOver.Contains(string.Join(' ', words.Take(2)), StringComparer.Ordinal) =>
                throw new CommandException(ExitCode.Usage, "this advice does not apply"),
            _ => throw new NotSupportedException($"nobody types the advice '{string.Join(' ', words)}'"),
        };
    }

    // A refusal may ask for the word that another node is off, or for the stop of a service.
    private static async Task AcceptLossAsync(Step step, string volume, LossRequest request)
    {
        try
        {
            _ = await step.CallAsync(VolumeApi.AcceptLoss.For(volume), request);
        }
        catch (CommandException refusal) when (refusal.Message.Split(" --is-off ") is [_, var node] &&
            !request.Off.Contains(node, StringComparer.Ordinal))
        {
            await AcceptLossAsync(step, volume, request with { Off = [.. request.Off, node] });
        }
        catch (CommandException refusal) when (refusal.Message.Split(": qublk service ") is [_, var stop])
        {
            await TypeAsync(step, ["service", .. stop.Split(' ')]);
            _ = await step.CallAsync(VolumeApi.AcceptLoss.For(volume), request);
        }
    }

    private static bool IsLost(Step step, string name) => step.Cluster.Hosts.Exists(
        host => host.IsLost && step.State.Node(host.Id)?.Name == name);

    private static bool AreOthersLost(Step step, string[] kept) => step.Volume.Replicas
        .Where(one => step.Volume.IsWanted(one.Id)).Select(step.Cluster.DiskOf)
        .All(disk => disk.IsLost || kept.Contains(disk.Host.Name));

    [GeneratedRegex(
        @"(?:systemctl restart qublk' on|qublk) (?!status|\w+ (?:list|show|explain|check))" +
        @"(?:nqn\.|[\w@ -])*\w",
        RegexOptions.None, 1000)]
    private static partial Regex Command();
}
