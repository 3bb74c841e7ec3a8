using Ublk.Uring;

namespace Ublk.Wire.Transport;

/// <summary>
/// Extends a connection's <see cref="System.IO.Pipelines.PipeReader"/> to receive a payload straight into its
/// destination, without a copy.
/// </summary>
public interface IPayloadInput
{
    /// <summary>The length from which <see cref="ReceiveAsync"/> costs less than a copy.</summary>
    int MinPayloadBytes { get; }

    /// <summary>
    /// Consumes all of the last read, instead of AdvanceTo, and receives the next bytes into the destination.
    /// Call on the connection's thread.
    /// </summary>
    /// <param name="destination">
    /// Memory of this process, 1 byte or more; the connection uses it until the task completes or fails.
    /// </param>
    /// <returns>True if the destination is full; false if the peer ended the stream first.</returns>
    /// <exception cref="InvalidOperationException">Nothing was read, or the reader was completed.</exception>
    ValueTask<bool> ReceiveAsync(IoBuffer destination);
}
