using System.Net;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Ublk.Common;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;

namespace Ublk.ControlPlane.Metadata;

/// <summary>How a node takes part in the cluster's metadata.</summary>
internal sealed record ClusterMetadataOptions
{
    /// <summary>The metadata directory; created if necessary.</summary>
    public required string Directory { get; init; }

    /// <summary>This node's address, HOST:PORT; its log is at <see cref="NodePorts.Log"/> of that.</summary>
    public required string Address { get; init; }

    /// <summary>The current addresses of nodes; null if none has changed, in tests.</summary>
    public AddressBook? Addresses { get; init; }

    /// <summary>Where the log listens; null for its address.</summary>
    public IPEndPoint? ListenLog { get; init; }

    /// <summary>TLS options of the log; null for no TLS, in tests.</summary>
    public TlsOptions? Tls { get; init; }

    /// <summary>Which nodes may connect to the log; null for all trusted nodes.</summary>
    public Func<NodeId, bool>? MaySpeak { get; init; }

    /// <summary>Durably records the cluster's level; null for no record.</summary>
    public Action<int>? KeepLevel { get; init; }

    /// <summary>Gets the evidence that the cluster has lost committed commands. Any thread.</summary>
    public Action<string>? OnLoss { get; init; }

    /// <summary>Whether this node creates a new cluster. Ignored if it already knows a cluster.</summary>
    public bool IsFirst { get; init; }

    /// <summary>What the node starts with if it has no usable saved state; null for nothing.</summary>
    public MetadataView? Fetched { get; init; }

    /// <summary>Node addresses from the join token, in addition to the stored ones.</summary>
    public IReadOnlyList<string> KnownAddresses { get; init; } = [];

    /// <summary>How long to look for a leader, or wait for a command's effect; above 0.</summary>
    public TimeSpan RetryLimit { get; init; } = TimeSpan.FromSeconds(8);

    /// <summary>Timeout for probing another node; above 0.</summary>
    public TimeSpan AskLimit { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>How long a watch may take without an answer before another node is asked.</summary>
    public TimeSpan WatchLimit { get; init; } = TimeSpan.FromSeconds(60);

    /// <summary>Clock.</summary>
    public TimeProvider Time { get; init; } = TimeProvider.System;

    /// <summary>Receives events for operators.</summary>
    public ILogger Logger { get; init; } = NullLogger.Instance;

    /// <summary>Validates the options and normalizes their addresses.</summary>
    /// <exception cref="ArgumentException">Something is out of range.</exception>
    internal static ClusterMetadataOptions Checked(ClusterMetadataOptions options)
    {
        TimeSpan[] limits = [options.RetryLimit, options.AskLimit, options.WatchLimit];
        if (limits.Any(limit => limit <= TimeSpan.Zero))
        {
            throw new ArgumentException("time limits must be above 0", nameof(options));
        }

        return options with
        {
            Directory = Path.GetFullPath(options.Directory),
            Address = Normal(options.Address),
            KnownAddresses = [.. options.KnownAddresses.Select(Normal)],
        };
    }

    private static string Normal(string address) => NodePorts.Normalize(address) ??
        throw new ArgumentException($"'{address}' is not an address: use HOST:PORT", nameof(address));
}
