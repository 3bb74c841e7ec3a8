namespace Ublk.ControlPlane.Contracts;

/// <summary>What the admin API's server and its client agree on, besides the endpoints.</summary>
internal static class AdminMedia
{
    public const string JsonType = "application/json";

    public const string BytesType = "application/octet-stream";

    /// <summary>The media type of errors. Source: RFC 9457, 3.</summary>
    public const string ProblemType = "application/problem+json";

    /// <summary>The event kind that reports an error.</summary>
    public const string ProblemEvent = "problem";

    /// <summary>Marks a remote reply from a node that could not confirm its copy of the metadata.</summary>
    public const string StaleHeader = "Qublk-Stale";

    /// <summary>
    /// Where anybody gets the cluster's authorities. Each has signed its successor, so a client that knows a
    /// former one needs no trust in the connection.
    /// </summary>
    public const string AuthoritiesPath = "/authorities.pem";

    /// <summary>The most that one write of a filling may carry.</summary>
    public const int MaxWriteBytes = 1 << 20;
}
