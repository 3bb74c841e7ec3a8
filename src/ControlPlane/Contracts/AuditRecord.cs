namespace Ublk.ControlPlane.Contracts;

/// <summary>One record of a node's audit log.</summary>
internal sealed record AuditRecord
{
    /// <summary>Its number in the node's log, from 1.</summary>
    public required ulong Seq { get; init; }

    /// <summary>SHA-256 of the line of the record before it.</summary>
    public required string PreviousSha256 { get; init; }

    /// <summary>When it happened.</summary>
    public required DateTimeOffset At { get; init; }

    /// <summary>The node's CLOCK_BOOTTIME.</summary>
    public required long BoottimeNs { get; init; }

    /// <summary>Identifies the boot of the host.</summary>
    public required string BootId { get; init; }

    /// <summary>Name of the node.</summary>
    public required string Node { get; init; }

    /// <summary>Identifies the run of the daemon.</summary>
    public required ulong DaemonNonce { get; init; }

    /// <summary>Identifies the kind, in kebab-case.</summary>
    public required string Kind { get; init; }

    /// <summary>The volume or node it is about.</summary>
    public required string Subject { get; init; }

    /// <summary>Human-readable description.</summary>
    public required string Text { get; init; }

    /// <summary>The drill that it belongs to; null for none.</summary>
    public string? Drill { get; init; }

    /// <summary>The user ID of the process that asked; null if no process of this host did.</summary>
    public uint? Uid { get; init; }

    /// <summary>The name under which that user logged in; null if unknown.</summary>
    public string? Login { get; init; }

    /// <summary>The access with which a remote client asked; null for none.</summary>
    public string? Access { get; init; }

    /// <summary>That client's IP address.</summary>
    public string? From { get; init; }
}

/// <summary>The last record of a node's audit log.</summary>
/// <param name="Seq">Its number; 0 for an empty log.</param>
/// <param name="Sha256">SHA-256 of its line.</param>
internal sealed record AuditHead(ulong Seq, string Sha256);

/// <summary>Who sent an admin request.</summary>
/// <param name="Uid">The user ID of the process; null for a remote client.</param>
/// <param name="Login">The name under which the user logged in, which sudo keeps; null if unknown.</param>
internal sealed record Caller(uint? Uid, string? Login)
{
    /// <summary>The access of a remote client; null for a stranger, or a process of this host.</summary>
    public string? Access { get; init; }

    /// <summary>The IP address of a remote client.</summary>
    public string? From { get; init; }

    /// <summary>Who caused a record; null if it names nobody.</summary>
    public static Caller? Of(AuditRecord record) => record is { Uid: null, Access: null, From: null } ? null
        : new Caller(record.Uid, record.Login) { Access = record.Access, From = record.From };

    public override string ToString()
    {
        if (Uid is not null)
        {
            return Login is null ? $"uid {Uid}" : $"{Login} as uid {Uid}";
        }

        string who = Access is null ? "a stranger" : $"access {Access}";
        return From is null ? who : $"{who} from {From}";
    }
}

/// <summary>A request for records of a node's audit log.</summary>
/// <param name="AfterSeq">The last record that the caller knows; 0 for none.</param>
/// <param name="Since">Leaves out earlier records; null for all.</param>
internal sealed record AuditRequest(ulong AfterSeq = 0, DateTimeOffset? Since = null);

/// <summary>Records of a node's audit log.</summary>
/// <param name="Records">Up to 1,000, oldest first.</param>
/// <param name="HasMore">Whether more follow.</param>
/// <param name="Head">The log's last record.</param>
internal sealed record AuditPage(IReadOnlyList<AuditRecord> Records, bool HasMore, AuditHead Head);
