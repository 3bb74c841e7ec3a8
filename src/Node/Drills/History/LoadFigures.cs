namespace Ublk.Node.Drills.History;

/// <summary>What the drill's clients saw in a span of time.</summary>
/// <param name="Seconds">Length of the span.</param>
/// <param name="OperationsPerSecond">Successful requests.</param>
/// <param name="AcknowledgedWrites">Writes that were sent and acknowledged in it.</param>
/// <param name="MedianMs">Latency of the writes that ended in it; null without one.</param>
/// <param name="P99Ms">Likewise.</param>
/// <param name="Errors">Failed requests.</param>
internal sealed record LoadFigures(
    double Seconds, double OperationsPerSecond, int AcknowledgedWrites, double? MedianMs, double? P99Ms,
    int Errors);

/// <summary>One slice of a latency plot.</summary>
/// <param name="Second">Its start, in seconds since the drill began.</param>
/// <param name="Writes">Writes acknowledged in it.</param>
/// <param name="MedianMs">Their latency; null without one.</param>
/// <param name="MaxMs">Likewise.</param>
/// <param name="Errors">Failed requests.</param>
internal sealed record LatencySlice(double Second, int Writes, double? MedianMs, double? MaxMs, int Errors);
