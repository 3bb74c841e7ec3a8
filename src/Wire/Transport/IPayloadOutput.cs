using Ublk.Uring;

namespace Ublk.Wire.Transport;

/// <summary>
/// Extends a connection's <see cref="System.IO.Pipelines.PipeWriter"/> to send a payload without a copy.
/// </summary>
public interface IPayloadOutput
{
    /// <summary>
    /// Appends a payload to the data written so far; the next flush sends both. The bytes are not copied and
    /// must not change until the owner is notified. Call on the connection's thread.
    /// </summary>
    /// <param name="payload">Memory of this process, 1 byte or more.</param>
    /// <param name="owner">
    /// Notified once when the bytes are free; immediately if the connection has ended.
    /// </param>
    /// <exception cref="InvalidOperationException">
    /// The output was completed, or far too much was written without awaiting <c>FlushAsync</c>.
    /// </exception>
    void Append(in IoBuffer payload, IPayloadOwner owner);
}

/// <summary>Owns payload that a connection sends.</summary>
public interface IPayloadOwner
{
    /// <summary>
    /// The connection no longer uses the payload: the kernel has taken it, or the connection ended first.
    /// Called once per <see cref="IPayloadOutput.Append"/>, on the connection's thread.
    /// </summary>
    /// <param name="payload">As appended.</param>
    void OnPayloadSent(in IoBuffer payload);
}
