using System.Text.Json.Serialization;

namespace Ublk.ControlPlane.Metadata;

/// <summary>How a command ended.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<CommandStatus>))]
internal enum CommandStatus
{
    /// <summary>It was carried out, or had been before.</summary>
    Done,
    /// <summary>The record it is based on has changed; read it again.</summary>
    Conflict,
    /// <summary>The named object does not exist.</summary>
    NotFound,
    /// <summary>The object to create already exists.</summary>
    Exists,
    /// <summary>It is not allowed in the current state.</summary>
    Refused,
    /// <summary>It is malformed, or a value is out of range.</summary>
    Invalid,
}

/// <summary>The answer to a command.</summary>
internal sealed record CommandAnswer
{
    public required CommandStatus Status { get; init; }

    /// <summary>The error message; null on success.</summary>
    public string? Problem { get; init; }

    /// <summary>One of <see cref="Common.Reasons"/>; null if the status says all.</summary>
    public string? Reason { get; init; }

    /// <summary>Revision of the state after it.</summary>
    public ulong Revision { get; init; }

    /// <summary>Number of the node, replica or job that was added; else 0.</summary>
    public uint Number { get; init; }

    /// <summary>
    /// The first of <see cref="ClusterRules.EpochsAtOnce"/> epochs that were given; 0 otherwise.
    /// </summary>
    public ulong Epoch { get; init; }

    /// <summary>The answers to the parts of <see cref="FailOverVolumes"/>; otherwise null.</summary>
    public IReadOnlyList<CommandAnswer>? Parts { get; init; }
}
