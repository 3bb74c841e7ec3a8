namespace Ublk.Client;

/// <summary>
/// The common values of <see cref="ClusterException.ExitCode"/>. They are the exit codes of <c>qublk</c>.
/// </summary>
public static class ExitCodes
{
    /// <summary>A failure that has no code of its own.</summary>
    public const int Failure = 1;

    /// <summary>The request is invalid.</summary>
    public const int Usage = 2;

    /// <summary>The node's kernel lacks ublk or a required feature.</summary>
    public const int Unsupported = 3;

    /// <summary>The caller is unknown, or its role is too low.</summary>
    public const int NoPermission = 4;

    /// <summary>There is no such volume, node, job or file.</summary>
    public const int NotFound = 5;

    /// <summary>It is in use, or the name is taken.</summary>
    public const int Busy = 6;

    /// <summary>Stored data, or the access file, is unusable.</summary>
    public const int BadImage = 7;

    /// <summary>A node or the cluster's metadata did not reply in time.</summary>
    public const int TimedOut = 8;
}
