using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Admin;

/// <summary>Decides what a remote client may do, without I/O.</summary>
internal static class RemoteRules
{
    /// <summary>The access with a key, expired or not; null for none.</summary>
    /// <param name="key">SHA-256 of the key that the client has proved; null for none.</param>
    public static AccessRecord? AccessOf(string? key, ClusterState state) =>
        state.Accesses.FirstOrDefault(access => access.KeyHash == key);

    /// <summary>Why a client is not let in; null if it is.</summary>
    /// <param name="access">The access with its key; null for none.</param>
    public static CommandException? ProblemOf(AccessRecord? access, DateTimeOffset now) => access switch
    {
        null => new(ExitCode.NoPermission,
            "this cluster has no access with that key: it was revoked, or is for another cluster",
            "an administrator makes a new one: qublk access create NAME --role read"),
        { ExpiresAtMs: { } end } when end <= now.ToUnixTimeMilliseconds() => new(ExitCode.NoPermission,
            $"access {access.Name} expired at {DateTimeOffset.FromUnixTimeMilliseconds(end):u}",
            $"an administrator revokes it, and makes a new one: qublk access revoke {access.Name}"),

        // Its end came from the same clock, and may be years away.
        { ExpiresAtMs: not null } when WrongClock.IsAhead(access.CreatedAtMs, now.ToUnixTimeMilliseconds()) =>
            new(ExitCode.NoPermission,
                $"access {access.Name} is dated in the future, so a clock is or was wrong",
                "if the clocks of the nodes are right, an administrator revokes it, and makes a new one: " +
                $"qublk access revoke {access.Name}"),
        _ => null,
    };

    /// <summary>Why an access may not use a route; null if it may.</summary>
    public static CommandException? RefusalOf(AccessRecord access, Endpoint route)
    {
        if (route.RemoteRefusal is { } instead)
        {
            return new CommandException(
                ExitCode.Usage, $"{route.Name} is for the daemon's own host", instead);
        }

        if (access.Role == AccessRole.Standby && route.IsForStandby)
        {
            return null;
        }

        return RefusalOf(access, route.Role, route.Name, route.IsForStandby ? " or standby" : "");
    }

    /// <summary>Why an access may not send a body to a route that it may use; null if it may.</summary>
    public static CommandException? RefusalOfBody(AccessRecord access, object? body) => body switch
    {
        AttachRequest { Node: null } => new CommandException(
            ExitCode.Usage, "a remote attach must name its node: qublk volume attach NAME --node NODE"),

        // The daemon would create or read those files as root, or offer the volume's data to the network.
        AttachRequest { Nbd.Length: > 0 } or AttachRequest { TlsCert: not null } or
            ShareRequest { Nbd.Length: > 0 } =>
            RefusalOf(access, AccessRole.Administer, "naming an NBD address or TLS files on a node"),
        AttachRequest { Nvme: not null } => RefusalOf(access, AccessRole.Administer, "naming an NVMe host"),
        AttachRequest { VhostUser.Length: > 0 } =>
            RefusalOf(access, AccessRole.Administer, "naming a socket on a node"),
        _ => null,
    };

    private static CommandException? RefusalOf(
        AccessRecord access, AccessRole needed, string what, string otherRole = "") =>
        access.Role >= needed ? null : new CommandException(ExitCode.NoPermission,
            $"access {access.Name} has the role {ValueWords.Of(access.Role)}, but {what} needs " +
            $"{ValueWords.Of(needed)}{otherRole}",
            "ask an administrator for an access with that role");
}
