using Ublk.ControlPlane.Metadata.Nvme;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Applies commands to the cluster state. Deterministic: it reads nothing else. It refuses invalid changes
/// from any proposer, and never throws, whatever a command contains.
/// </summary>
internal static partial class ClusterMachine
{
    // Since this level, commands have the effects that check it. Stored commands are replayed as they were.
    private const int Level19 = 19;

    /// <summary>
    /// Returns the state after a command, and the reply. A failed command returns the same state.
    /// </summary>
    /// <param name="state">The state before.</param>
    public static (ClusterState State, CommandAnswer Answer) Apply(ClusterState state, ClusterCommand command)
    {
        // Before that level, the leader has compared the ID instead.
        if (command.Level >= Level19 && RefusalOfNamesake(state, command) is { } refusal)
        {
            return (state, refusal);
        }

        Change change = state.Cluster.Length == 0 && command is not MakeCluster
            ? Change.Not(CommandStatus.Refused, "there is no cluster yet") : ChangeOf(state, command);
        ClusterState after = change.State is not { } changed ? state : changed with
        {
            Revision = changed.Revision + 1, Level = Math.Max(changed.Level, command.Level),
        };
        return (after, change.Answer with { Revision = after.Revision });
    }

    /// <summary>Applies a serialized command; an unreadable one is answered as invalid.</summary>
    /// <param name="state">The state before.</param>
    /// <param name="command">JSON.</param>
    public static (ClusterState State, CommandAnswer Answer) Apply(
        ClusterState state, ReadOnlySpan<byte> command)
    {
        return ClusterCommand.Decode(command) is { } read ? Apply(state, read) : (state, new CommandAnswer
        {
            Status = CommandStatus.Invalid, Problem = "not a command", Revision = state.Revision,
        });
    }

    /// <summary>Refuses a command for a volume that was deleted or renamed; null for any other.</summary>
    public static CommandAnswer? RefusalOfNamesake(ClusterState state, ClusterCommand command)
    {
        if (command is not INamesVolume { Volume: { } name } || command.VolumeId is not { } id ||
            state.Volume(name)?.Id == id)
        {
            return null;
        }

        return new CommandAnswer
        {
            Status = CommandStatus.NotFound, Problem = $"volume {name} was deleted meanwhile",
            Revision = state.Revision,
        };
    }

    private static Change ChangeOf(ClusterState state, ClusterCommand command) => command switch
    {
        MakeCluster make => Apply(state, make),
        RaiseLevel raise => raise.Level > state.Level ? Change.To(state) : Change.Nothing,
        AddToken add => Apply(state, add),
        RevokeToken revoke => Apply(state, revoke),
        AdmitNode admit => Apply(state, admit),
        ChangeNode node => Apply(state, node),
        BeginMaintenance begin => Apply(state, begin),
        EndMaintenance end => Apply(state, end),
        CreateVolume create => Apply(state, create),
        ChangeVolume volume => Apply(state, volume),
        DeleteVolume delete => Apply(state, delete),
        AttachVolume attach => Apply(state, attach),
        DetachVolume detach => Apply(state, detach),
        ReleaseVolume release => Apply(state, release),
        FailOverVolumes many => Apply(state, many),
        ShareVolume share => Apply(state, share),
        UnshareVolume unshare => Apply(state, unshare),
        RecordNvmeMachine record => Apply(state, record),
        WantTurn want => Apply(state, want),
        PassTurn pass => Apply(state, pass),
        AddReplica add => Apply(state, add),
        DropReplica drop => Apply(state, drop),
        Configure configure => Apply(state, configure),
        ConfirmConfiguration confirm => Apply(state, confirm),
        ExcludeReplicas exclude => Apply(state, exclude),
        UnlatchVolume unlatch => Apply(state, unlatch),
        SkipRevisions skip => Apply(state, skip),
        ReplaceAuthority replace => Apply(state, replace),
        ChangeCluster cluster => Apply(state, cluster),
        BeginJob begin => Apply(state, begin),
        EndJobStep end => Apply(state, end),
        AcceptLoss loss => Apply(state, loss),
        ReplaceNode replace => Apply(state, replace),
        AddAccess add => Apply(state, add),
        RevokeAccess revoke => Apply(state, revoke),
        AddLogin add => Apply(state, add),
        RevokeLogin revoke => Apply(state, revoke),
        ScheduleSnapshots set => Apply(state, set),
        ScheduleBackups set => Apply(state, set),
        RecordBackup record => Apply(state, record),
        EndFilling end => Apply(state, end),
        SetPolicies set => Apply(state, set),
        RenameVolume rename => Apply(state, rename),
        SetDisks set => Apply(state, set),
        RecordSnapshots record => Apply(state, record),
        ReportCopies report => Apply(state, report),
        DeleteSnapshot delete => Apply(state, delete),
        ChangeExpiry change => Apply(state, change),
        BeginRollback begin => Apply(state, begin),
        EndRestore end => Apply(state, end),
        RecordRestore record => Apply(state, record),
        ReportDamage report => Apply(state, report),
        SetSchedule set => Apply(state, set),
        MoveBackups move => Apply(state, move),
        PauseVolumes pause => Apply(state, pause),
        ResolveVolumes resolve => Apply(state, resolve),
        _ => ApplyToService(state, command),
    };

    private static Change Apply(ClusterState state, MakeCluster make)
    {
        if (state.Cluster.Length > 0)
        {
            return state.Cluster == make.Cluster
                ? Change.Nothing : Change.Not(CommandStatus.Exists, $"the cluster is {state.Cluster}");
        }

        if (!ClusterRules.IsId(make.Cluster))
        {
            return Change.Not(CommandStatus.Invalid, "invalid cluster ID");
        }

        if (!IsWhole(make.Authority))
        {
            return Change.Not(CommandStatus.Invalid, "incomplete authority");
        }

        if (ProblemOf(make.First) is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        return Admit(state with { Cluster = make.Cluster, Authority = make.Authority }, make.First);
    }

    private static Change Apply(ClusterState state, AddToken add)
    {
        TokenRecord? token = add.Token;
        if (token is null || string.IsNullOrEmpty(token.Id) || !ClusterRules.IsHash(token.SecretHash) ||
            token.UsesLeft is < 1 or > ClusterRules.MaxTokenUses)
        {
            return Change.Not(CommandStatus.Invalid, "invalid token");
        }

        if (state.Tokens.Any(other => other.Id == token.Id))
        {
            return Change.Not(CommandStatus.Exists, $"token {token.Id} already exists");
        }

        if (state.Tokens.Count >= ClusterRules.MaxTokens)
        {
            return Change.Not(CommandStatus.Refused, $"there are {state.Tokens.Count} tokens; revoke some");
        }

        return Change.To(state with { Tokens = [.. state.Tokens, token] });
    }

    private static Change Apply(ClusterState state, RevokeToken revoke) =>
        state.Tokens.Any(token => token.Id == revoke.Token)
            ? Change.To(state with { Tokens = [.. state.Tokens.Where(token => token.Id != revoke.Token)] })
            : Change.Not(CommandStatus.NotFound, $"there is no token {revoke.Token}");

    private static Change Apply(ClusterState state, AdmitNode admit)
    {
        if (ProblemOf(admit.Node) is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        // This may be a retry after a lost reply.
        NodeRecord? known = state.Nodes.FirstOrDefault(node =>
            node.Standing != NodeStanding.Removed &&
            node.Keys.Contains(admit.Node.Key, StringComparer.Ordinal));
        if (known is not null)
        {
            return Change.Nothing with { Number = known.Id };
        }

        TokenRecord? token = state.Tokens.FirstOrDefault(token =>
            token.Id == admit.Token && token.SecretHash == admit.SecretHash);
        if (token is null)
        {
            return Change.Not(CommandStatus.Refused, "the token is not known");
        }

        if (token.UsesLeft < 1 || token.ExpiresAtMs <= admit.NowMs)
        {
            return Change.Not(CommandStatus.Refused,
                token.UsesLeft < 1 ? "the token was used" : "the token has expired");
        }

        TokenRecord used = token with { UsesLeft = token.UsesLeft - 1 };
        return Admit(
            state with { Tokens = [.. state.Tokens.Select(other => other == token ? used : other)] },
            admit.Node, admit.ForgetsRemoved);
    }

    private static Change Apply(ClusterState state, ChangeNode change)
    {
        if (Find(state, change.Node, change.Version, out NodeRecord node) is { } refusal)
        {
            return refusal;
        }

        if (change.Standing == NodeStanding.Active && node.Maintenance is not null)
        {
            return Change.Not(CommandStatus.Refused,
                $"node {node.Name} is in maintenance; end that first: qublk node maintain {node.Name} --end");
        }

        NodeRecord changed = node with
        {
            Maintenance = MaintenanceAfter(node, change.Standing),
            Standing = change.Standing ?? node.Standing,
            Domain = change.Domain ?? node.Domain,
            Keys = change.Keys ?? node.Keys,
        };
        if ((ClusterRules.ProblemOfDomain(changed.Domain) ??
            (change.Keys is { } keys ? ProblemOfKeys(keys) : null)) is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        if (changed.Standing == NodeStanding.Removed && HolderOf(state, node.Id) is { } holder)
        {
            return Change.Not(CommandStatus.Refused,
                $"node {node.Name} has a replica of volume {holder.Name}, or has it attached; move it away " +
                $"first: qublk node drain {node.Name}");
        }

        return WithNode(state, changed);
    }

    private static Change Apply(ClusterState state, ReplaceAuthority replace)
    {
        if (!IsWhole(replace.Next))
        {
            return Change.Not(CommandStatus.Invalid, "incomplete authority");
        }

        if (state.Authority == replace.Next)
        {
            return Change.Nothing;
        }

        if (state.Authority!.CertificatePem != replace.Former)
        {
            return Change.Not(CommandStatus.Conflict, "the authority was replaced meanwhile");
        }

        return Change.To(state with { Authority = replace.Next });
    }

    private static Change Apply(ClusterState state, ChangeCluster change)
    {
        if (ClusterRules.ProblemOfOvercommit(change.Overcommit) is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        if (change.Overcommit == state.Overcommit)
        {
            return Change.Nothing;
        }

        return Change.To(state with { OvercommitSet = change.Overcommit });
    }

    private static bool IsWhole(AuthorityRecord? authority) =>
        authority is { CertificatePem.Length: > 0, KeyPem.Length: > 0 };

    private static Change Apply(ClusterState state, SkipRevisions skip)
    {
        if (skip.Above < state.Revision)
        {
            return Change.Nothing;
        }

        if (skip.Above - state.Revision <= SkipRevisions.Farthest)
        {
            state = Latched(state with { Revision = skip.Above });
            return Change.To(skip.Level < Level19 ? state : WithSkippedReplicas(state));
        }

        return Change.Not(CommandStatus.Invalid,
            $"revisions above {skip.Above} are too far from the current revision {state.Revision}");
    }

    private static ClusterState WithSkippedReplicas(ClusterState state) => state with
    {
        Volumes =
        [
            .. state.Volumes.Select(volume => volume with
            {
                LastReplica = volume.LastReplica + SkipRevisions.ReplicaNumbers,
                SkippedReplicas = [.. volume.SkippedReplicas ?? [], volume.LastReplica],
                Version = state.Revision + 1,
            }),
        ],
    };

    private static Change Admit(ClusterState state, NodeSpecification node, bool forgetsRemoved = false)
    {
        if (state.Nodes.Any(other => other.Standing != NodeStanding.Removed && other.Name == node.Name))
        {
            return Change.Not(CommandStatus.Exists,
                $"node {node.Name} already exists; if it has lost its disk, repeat the command with " +
                $"--replaces {node.Name}, and otherwise with another --name");
        }

        NodeRecord[] kept =
            [.. state.Nodes.Where(other => !forgetsRemoved || other.Standing != NodeStanding.Removed)];
        if (kept.Length >= ClusterRules.MaxNodes)
        {
            return Change.Not(CommandStatus.Refused, $"a cluster has at most {ClusterRules.MaxNodes} nodes");
        }

        uint id = state.Nodes.Count == 0 ? 1 : state.Nodes[^1].Id + 1;
        while (kept.Any(other => ClusterRules.SlotOf(other.Id) == ClusterRules.SlotOf(id)))
        {
            id++;
        }

        var record = new NodeRecord
        {
            Id = id, Name = node.Name, Address = node.Address, Domain = node.Domain, Keys = [node.Key],
            IsWitness = node.IsWitness, Version = state.Revision + 1,
        };
        return Change.To(state with { Nodes = [.. kept, record] }) with { Number = id };
    }

    private static Change? Find(ClusterState state, uint id, ulong version, out NodeRecord node)
    {
        node = state.Node(id)!;
        if (node is null)
        {
            return Change.Not(CommandStatus.NotFound, $"there is no node {id}");
        }

        if (node.Version != version)
        {
            return Change.Not(CommandStatus.Conflict, $"node {node.Name} has changed meanwhile");
        }

        return null;
    }

    // For a node that is to get a replica or a volume.
    private static Change? RefusalOf(ClusterState state, uint id, out NodeRecord node)
    {
        node = state.Node(id)!;
        if (node is null)
        {
            return Change.Not(CommandStatus.NotFound, $"there is no node {id}");
        }

        if (WitnessRules.ProblemOf(state, node) is { } problem)
        {
            return Change.Not(CommandStatus.Refused, problem);
        }

        return null;
    }

    // A volume being deleted does not block removal: its replicas disappear with the removed node.
    private static VolumeRecord? HolderOf(ClusterState state, uint node) => state.Volumes.FirstOrDefault(
        volume => volume.Standing != VolumeStanding.Deleting &&
            (volume.AttachmentOn(node) is not null || volume.Replicas.Any(replica => replica.Node == node)));

    private static string? ProblemOf(NodeSpecification? node) => node is null ? "no node"
        : ClusterRules.ProblemOfName(node.Name) ?? ClusterRules.ProblemOfAddress(node.Address) ??
        ClusterRules.ProblemOfDomain(node.Domain) ?? ProblemOfKeys([node.Key]);

    private static string? ProblemOfKeys(IReadOnlyList<string> keys) =>
        keys.Count is 1 or 2 && keys.All(ClusterRules.IsHash) ? null
            : "a node has one key, or two during a rotation: SHA-256 of each, 64 hexadecimal digits";

    /// <summary>The result of a command.</summary>
    private readonly record struct Change(
        ClusterState? State, CommandStatus Status, string? Problem, uint Number, ulong Epoch,
        string? Reason = null, IReadOnlyList<CommandAnswer>? Parts = null)
    {
        public static Change Nothing => new(null, CommandStatus.Done, null, 0, 0);

        public CommandAnswer Answer => new()
        {
            Status = Status, Problem = Problem, Number = Number, Epoch = Epoch, Reason = Reason,
            Parts = Parts,
        };

        public static Change To(ClusterState state) => new(state, CommandStatus.Done, null, 0, 0);

        public static Change Not(CommandStatus status, string problem, string? reason = null) =>
            new(null, status, problem, 0, 0, reason);
    }
}
