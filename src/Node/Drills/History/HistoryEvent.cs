namespace Ublk.Node.Drills.History;

/// <summary>What a line of a history says about a request, in Jepsen's terms.</summary>
internal enum EventType
{
    /// <summary>The request is about to be sent.</summary>
    Invoke,
    /// <summary>It succeeded.</summary>
    Ok,
    /// <summary>A read failed.</summary>
    Fail,
    /// <summary>A write that may take effect, now or later.</summary>
    Info,
}

/// <summary>The kind of a request.</summary>
internal enum RequestKind
{
    Read,
    Write,
}

/// <summary>One line of a history: the start or the end of a request for one block of 4 KiB.</summary>
internal sealed record HistoryEvent
{
    /// <summary>Its position in the history, from 0.</summary>
    public required int Index { get; init; }

    /// <summary>A client with one request at a time; unique in the cluster.</summary>
    public required long Process { get; init; }

    public required string Node { get; init; }

    public required EventType Type { get; init; }

    public required RequestKind F { get; init; }

    public required int Block { get; init; }

    /// <summary>
    /// The value written or read: 0 for a block of zeros, -1 for a torn one; null for none.
    /// </summary>
    public long? Value { get; init; }

    /// <summary>CLOCK_BOOTTIME: the node's own, and the coordinator's in a merged history.</summary>
    public required long TimeNs { get; init; }

    public string? Error { get; init; }
}
