using System.Text.Json.Serialization;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.State;

namespace Ublk.Node.Drills;

/// <summary>The parts that nodes play in a drill, by their numbers.</summary>
internal sealed record DrillRoles
{
    /// <summary>The node that the fault hits.</summary>
    public required uint Target { get; init; }

    /// <summary>The node to which the drill volume is attached first.</summary>
    public required uint Host { get; init; }

    /// <summary>The node that makes the fault and ends it.</summary>
    public required uint Holder { get; init; }

    /// <summary>The nodes with a replica of the drill volume.</summary>
    public required IReadOnlyList<uint> Replicas { get; init; }

    public required int WriteQuorum { get; init; }

    /// <summary>The node that a move gives the volume to, or the nodes whose links are hit.</summary>
    public required IReadOnlyList<uint> Others { get; init; }

    /// <summary>Whether the drill volume survives the fault by excluding one of its two replicas.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Degrades { get; init; }

    /// <summary>Whether the fault hits a witness, which neither stores nor serves the drill volume.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool HitsWitness { get; init; }

    /// <summary>Whether the drill volume is a device with a filesystem, instead of an NBD export.</summary>
    public bool IsMounted { get; init; }

    /// <summary>The node whose agent uses the drill volume as an NVMe host; null for none.</summary>
    public uint? NvmeClient { get; init; }

    /// <summary>
    /// Chooses the nodes. The same cluster gives the same answer, so a dry run shows the real drill.
    /// </summary>
    /// <exception cref="CommandException">The request names something that does not fit.</exception>
    public static DrillRoles Choose(DrillRequest request, ClusterState state, uint coordinator, uint? named)
    {
        Scenario scenario = Scenarios.Named(request.Scenario);
        uint[] active =
        [
            .. state.Nodes.Where(node => node.TakesReplicas).Select(node => node.Id)
                .OrderBy(node => node < coordinator).ThenBy(node => node),
        ];
        bool hitsWitness = state.Node(named ?? 0) is { IsWitness: true } && !scenario.IsRehearsal;
        if (hitsWitness && (!scenario.HitsNode || scenario.Harm == Harm.NvmeKill))
        {
            throw new CommandException(ExitCode.Usage,
                $"{scenario.Name} cannot hit node {request.Node}: a witness stores and serves no volume",
                "name a data node, or run a drill of level 3, see 'qublk drill list'");
        }

        bool hitsHost = (scenario.Moves || scenario.HitsNode) && !hitsWitness;
        VolumeRecord? volume =
            request.Volume is { } name && !scenario.IsRehearsal ? state.Volume(name) : null;
        uint[] replicas = volume is null
            ? [.. active.OrderBy(node => node != named).Take(ClusterRules.UsualReplicas)]
            : [.. volume.Replicas.Select(replica => replica.Node)];
        uint host = volume?.Attachment?.Node ??
            (hitsHost ? named : null) ?? replicas.FirstOrDefault(node => node != named, coordinator);
        uint target = coordinator;
        if (!scenario.IsRehearsal)
        {
            target = hitsHost ? host : named ?? replicas.LastOrDefault(node => node != host, host);
        }

        if (named is not null &&
            (named != target || (volume is not null && !hitsHost && !replicas.Contains(target))))
        {
            throw new CommandException(ExitCode.Usage,
                $"{scenario.Name} cannot hit node {request.Node}, but only " + (volume is null
                    ? "the node where the command is given"
                    : $"a node that {(hitsHost ? "serves" : "stores")} volume {volume.Name}"));
        }

        // A client reads the replica of its own host.
        host = scenario.Harm == Harm.Rot ? target : host;
        int quorum = volume?.Configuration.Group.WriteQuorum ??
            QuorumRule.Majority(Math.Max(replicas.Length, 1)).WriteQuorum;
        IEnumerable<uint> away = replicas.Concat(active).Intersect(active).Where(node => node != host);
        return new DrillRoles
        {
            Target = target, Host = host, Replicas = replicas, WriteQuorum = quorum,
            HitsWitness = hitsWitness,
            NvmeClient = scenario.Harm == Harm.NvmeKill ? coordinator : null,
            Degrades = scenario.LosesReplica &&
                DegradeRules.UsualFor(state, replicas.Length) == DegradePolicy.Auto,
            Holder = scenario switch
            {
                { Moves: true } => coordinator,
                { HitsLink: true } => host,
                _ => target,
            },
            Others = scenario switch
            {
                { Moves: true } or { Harm: Harm.Rot } => [.. away.Take(1)],
                { Harm: Harm.QuorumLost } => [.. away.Take(QuorumRule.RecoveryOf(replicas.Length, quorum))],
                _ => [target],
            },
        };
    }
}
