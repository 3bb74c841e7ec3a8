namespace Ublk.Wire.Transport;

/// <summary>
/// Lets a drill hold back the bytes of one connection. Bytes are never removed from the stream. Called on the
/// connection's thread, and again every few milliseconds while it holds.
/// </summary>
public interface ILinkGate
{
    /// <summary>Whether bytes that are ready to be sent must wait.</summary>
    /// <param name="bytes">How many wait.</param>
    bool HoldsOutput(long bytes);

    /// <summary>Whether bytes that were received must wait.</summary>
    /// <param name="bytes">How many wait.</param>
    bool HoldsInput(long bytes);
}
