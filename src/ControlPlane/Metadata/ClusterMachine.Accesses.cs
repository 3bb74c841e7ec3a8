namespace Ublk.ControlPlane.Metadata;

/// <content>Commands for remote access.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, AddAccess add)
    {
        if (add.Access is not { } access || ClusterRules.ProblemOfName(access.Name) is not null ||
            !ClusterRules.IsHash(access.KeyHash) || !Enum.IsDefined(access.Role) ||
            access.Role == AccessRole.Standby != access.Volumes is not null)
        {
            return Change.Not(CommandStatus.Invalid, "invalid access");
        }

        if (state.Access(access.Name) is { } known)
        {
            // The same key shows a retry after a lost reply.
            return known.KeyHash == access.KeyHash && known.Role == access.Role &&
                (known.Volumes ?? []).SequenceEqual(access.Volumes ?? [], StringComparer.Ordinal)
                ? Change.Nothing
                : Change.Not(CommandStatus.Exists,
                    $"access {access.Name} already exists; for a new key or role, revoke it first: " +
                    $"qublk access revoke {access.Name}");
        }

        if (state.Accesses.FirstOrDefault(other => other.KeyHash == access.KeyHash) is { } twin)
        {
            return Change.Not(CommandStatus.Exists, $"access {twin.Name} has this key; use a new key");
        }

        return state.Accesses.Count >= AccessRecord.MaxCount
            ? Change.Not(CommandStatus.Refused, $"there are {state.Accesses.Count} accesses; revoke some")
            : Change.To(state with
            {
                RecordedAccesses =
                    [.. state.Accesses.Append(access).OrderBy(one => one.Name, StringComparer.Ordinal)],
            });
    }

    private static Change Apply(ClusterState state, RevokeAccess revoke) =>
        state.Access(revoke.Access) is { } access
            ? Change.To(state with { RecordedAccesses = [.. state.Accesses.Where(other => other != access)] })
            : Change.Not(CommandStatus.NotFound, $"there is no access {revoke.Access}");
}
