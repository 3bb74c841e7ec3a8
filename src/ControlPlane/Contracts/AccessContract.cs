using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>A request to admit a remote client. The client makes its key, and sends only the hash.</summary>
/// <param name="Name">The name of the access.</param>
/// <param name="Role">What it may do.</param>
/// <param name="KeySha256">
/// SHA-256 of its public key (SubjectPublicKeyInfo), 64 lowercase hexadecimal digits.
/// </param>
/// <param name="TtlSeconds">How long it lasts, 1 s to 36,500 days; null for until it is revoked.</param>
internal sealed record AccessRequest(string Name, AccessRole Role, string KeySha256, long? TtlSeconds = null)
{
    private const long MaxTtlDays = 100 * 365;

    /// <summary>The volumes that the role standby may read; null for the other roles.</summary>
    public IReadOnlyList<string>? Volumes { get; init; }

    /// <summary>The name of an access.</summary>
    /// <exception cref="CommandException">It is not valid.</exception>
    public static string NameOf(string? name) =>
        ClusterRules.ProblemOfName(name) is { } problem ? throw Wrong($"access: {problem}") : name!;

    /// <exception cref="CommandException">It is not valid.</exception>
    public static AccessRequest Checked(AccessRequest request)
    {
        _ = NameOf(request.Name);
        int? volumes = request.Volumes?.Select(RequestRules.Volume).ToArray().Length;
        if (!Enum.IsDefined(request.Role))
        {
            throw Wrong($"role: use {ValueWords.Of(typeof(AccessRole))}");
        }

        if (request.Role == AccessRole.Standby ? volumes is null or 0 : volumes is not null)
        {
            throw Wrong("volumes: the role standby needs those that it may follow; other roles take none");
        }

        if (!ClusterRules.IsHash(request.KeySha256))
        {
            throw Wrong("keySha256: use the 64 lowercase hexadecimal digits of a SHA-256");
        }

        if (request.TtlSeconds is < 1 or > MaxTtlDays * 86_400)
        {
            throw Wrong($"an access lasts 1s to {MaxTtlDays}d, or has no end");
        }

        return request;
    }

    private static CommandException Wrong(string message) => new(ExitCode.Usage, message);
}

/// <summary>A client that may use this API over HTTPS.</summary>
/// <param name="Name">Its name.</param>
/// <param name="Role">What it may do.</param>
/// <param name="KeySha256">
/// SHA-256 of its public key (SubjectPublicKeyInfo), 64 lowercase hexadecimal digits.
/// </param>
/// <param name="CreatedAt">When it was created.</param>
/// <param name="ExpiresAt">When it expires; absent for never.</param>
internal sealed record AccessView(
    string Name, AccessRole Role, string KeySha256, DateTimeOffset CreatedAt,
    DateTimeOffset? ExpiresAt = null)
{
    /// <summary>The volumes that the role standby may read; absent for the other roles.</summary>
    public IReadOnlyList<string>? Volumes { get; init; }
}

/// <summary>What a remote client needs to reach and verify the nodes.</summary>
/// <param name="Cluster">The cluster's identifier.</param>
/// <param name="Authorities">The certificates of its authorities, PEM, the current one first.</param>
/// <param name="Addresses">
/// Where nodes listen, as HOST:PORT; if none does, where they will with the default port.
/// </param>
/// <param name="Listening">Names of the nodes that listen.</param>
/// <param name="Unreached">Names of the nodes that did not say whether they listen.</param>
internal sealed record RemoteView(
    string Cluster, string Authorities, IReadOnlyList<string> Addresses, IReadOnlyList<string> Listening,
    IReadOnlyList<string> Unreached);
