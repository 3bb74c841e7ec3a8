using System.Net;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Ublk.Node.Common;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;

namespace Ublk.Node.Metadata;

/// <summary>How a node takes part in the cluster's metadata.</summary>
internal sealed record ClusterMetadataOptions
{
    /// <summary>Where it keeps them; made when it is not there.</summary>
    public required string Directory { get; init; }

    /// <summary>This node's address, HOST:PORT; its log is at <see cref="NodePorts.Log"/> of that.</summary>
    public required string Address { get; init; }

    /// <summary>Where the log listens; null for its address.</summary>
    public IPEndPoint? ListenLog { get; init; }

    /// <summary>What the log shows and whom it trusts; null without TLS, for tests.</summary>
    public TlsOptions? Tls { get; init; }

    /// <summary>Which nodes may speak to the log; null for all that are trusted.</summary>
    public Func<NodeId, bool>? MaySpeak { get; init; }

    /// <summary>
    /// Whether this node makes a new cluster. Of no effect on one that has heard of a cluster already.
    /// </summary>
    public bool IsFirst { get; init; }

    /// <summary>Addresses of other nodes, beside those that were kept: from the join token.</summary>
    public IReadOnlyList<string> KnownAddresses { get; init; } = [];

    /// <summary>How long a leader is looked for, and an effect waited for: above 0.</summary>
    public TimeSpan RetryLimit { get; init; } = TimeSpan.FromSeconds(8);

    /// <summary>How long another node is waited for that is asked whether it is there: above 0.</summary>
    public TimeSpan AskLimit { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>How long a watch may take without an answer before another node is asked.</summary>
    public TimeSpan WatchLimit { get; init; } = TimeSpan.FromSeconds(60);

    /// <summary>Clock.</summary>
    public TimeProvider Time { get; init; } = TimeProvider.System;

    /// <summary>Hears what people may want to know.</summary>
    public ILogger Logger { get; init; } = NullLogger.Instance;

    /// <summary>Checks options, and brings addresses into their one form.</summary>
    /// <param name="options">As they were given.</param>
    /// <exception cref="ArgumentException">Something is out of range.</exception>
    internal static ClusterMetadataOptions Checked(ClusterMetadataOptions options)
    {
        TimeSpan[] limits = [options.RetryLimit, options.AskLimit, options.WatchLimit];
        if (limits.Any(limit => limit <= TimeSpan.Zero))
        {
            throw new ArgumentException("a limit of time is not above 0", nameof(options));
        }

        return options with
        {
            Directory = Path.GetFullPath(options.Directory),
            Address = Normal(options.Address),
            KnownAddresses = [.. options.KnownAddresses.Select(Normal)],
        };
    }

    private static string Normal(string address) => NodePorts.Normalize(address) ??
        throw new ArgumentException($"'{address}' is no address: HOST:PORT", nameof(address));
}
