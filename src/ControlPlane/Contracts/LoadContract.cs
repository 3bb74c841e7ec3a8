namespace Ublk.ControlPlane.Contracts;

/// <summary>The counters of all nodes. A rate is the difference of two readings.</summary>
/// <param name="Nodes">The nodes that answered.</param>
/// <param name="Missing">Names of the nodes that did not.</param>
internal sealed record LoadView(IReadOnlyList<NodeCounters> Nodes, IReadOnlyList<string> Missing);

/// <summary>What one node has counted. A counter starts at 0 when its volume or replica is opened.</summary>
/// <param name="Node">Its name.</param>
/// <param name="ClockSeconds">Its monotonic clock at the reading.</param>
/// <param name="Volumes">The volumes that are attached to it.</param>
/// <param name="Replicas">The replicas that are open on it.</param>
internal sealed record NodeCounters(
    string Node, double ClockSeconds, IReadOnlyList<VolumeCounters> Volumes,
    IReadOnlyList<ReplicaCounters> Replicas);

/// <summary>The requests of a volume's users.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="Requests">The answered requests, by kind.</param>
/// <param name="Waiting">The requests that are not answered yet, by reason.</param>
/// <param name="Departures">How often replicas left the stream, by reason.</param>
/// <param name="ZeroCopyReads">The reads that needed no copy; all others were verified.</param>
/// <param name="RelayedBytes">The written bytes that one peer has passed on to another.</param>
internal sealed record VolumeCounters(
    string Volume, IReadOnlyList<RequestCounters> Requests, IReadOnlyList<WaitingRequests> Waiting,
    IReadOnlyList<StreamDepartures>? Departures = null, long? ZeroCopyReads = null,
    long? RelayedBytes = null);

/// <summary>How often a volume has stopped sending its writes to a replica, for one reason.</summary>
/// <param name="Reason">
/// slow: it fell too far behind; disconnected: its session ended; failed: it could not apply a write.
/// </param>
/// <param name="Count">How often.</param>
internal sealed record StreamDepartures(string Reason, long Count);

/// <summary>The answered requests of one kind.</summary>
/// <param name="Kind">read, write, flush, discard or write-zeroes.</param>
/// <param name="Failed">How many of them failed.</param>
/// <param name="Bytes">The bytes of those that succeeded.</param>
/// <param name="Latency">How long each took; its counts add up to the number of requests.</param>
internal sealed record RequestCounters(string Kind, long Failed, long Bytes, Latencies Latency);

/// <summary>Requests that are not answered yet.</summary>
/// <param name="Reason">
/// replicas: they are under way; pacing: they yield to commits; quorum: too few replicas answer; recovery:
/// the writer is not serving yet; limit: the volume has reached a limit.
/// </param>
/// <param name="Count">How many.</param>
internal sealed record WaitingRequests(string Reason, int Count);

/// <summary>What a replica did to its image and checksums.</summary>
/// <param name="Volume">Name of its volume.</param>
/// <param name="Replica">Its number.</param>
/// <param name="ReadBytes">Bytes read, for the host, resyncs and scrubs.</param>
/// <param name="WrittenBytes">Bytes written.</param>
/// <param name="Operations">How long each read and write took.</param>
/// <param name="Syncs">How long each sync took.</param>
internal sealed record ReplicaCounters(
    string Volume, uint Replica, long ReadBytes, long WrittenBytes, Latencies Operations, Latencies Syncs);

/// <summary>The requests that were answered in one step of the last hour.</summary>
/// <param name="At">When the step began.</param>
/// <param name="Seconds">Its length; shorter for the step that is under way.</param>
/// <param name="Latency">How long the requests took; its count is their number.</param>
internal sealed record LoadStep(
    DateTimeOffset At, double Seconds, long ReadBytes, long WrittenBytes, Latencies Latency);
