namespace Ublk.Wire.Transport;

/// <summary>Limits of the connections of one loop.</summary>
public sealed record RingTransportOptions
{
    /// <summary>The group of provided buffers; a loop's transports with the same number share it.</summary>
    public ushort BufferGroup { get; init; } = 1;

    /// <summary>
    /// Provided buffers that all connections share, a power of two up to 32768. When all are taken, each
    /// connection goes on with single receives into blocks of its own.
    /// </summary>
    public int BufferCount { get; init; } = 64;

    /// <summary>Size of a provided buffer in bytes; one receive fills at most one.</summary>
    public int BufferBytes { get; init; } = 32 << 10;

    /// <summary>
    /// Unread buffers or blocks that a connection may hold, 2 or more. At the limit it stops receiving until
    /// half are returned, and its peer must wait. Their total size is also the most that a reader can examine
    /// at once: if it waits for more without consuming anything, the connection fails.
    /// </summary>
    public int MaxHeldBuffers { get; init; } = 16;

    /// <summary>Maximum connections, including attempts in progress; further ones are refused.</summary>
    public int MaxConnections { get; init; } = 1024;

    /// <summary>
    /// <c>FlushAsync</c> waits when this many flushed bytes are unsent: twice the longest payload.
    /// </summary>
    public int PauseUnsentBytes { get; init; } = 2 << 20;

    /// <summary>A waiting <c>FlushAsync</c> resumes when fewer bytes than this are unsent.</summary>
    public int ResumeUnsentBytes { get; init; } = 1 << 20;

    /// <summary>
    /// Maximum unsent parts (payloads, and the bytes written between them). <c>FlushAsync</c> waits at half
    /// of this; a writer that does not wait and exceeds it gets an exception. The default is twice the parts
    /// of a volume's window of 4096 operations, which its writer sends without waiting.
    /// </summary>
    public int MaxUnsentParts { get; init; } = 16 << 10;

    /// <summary>Whether no limit contradicts another.</summary>
    internal bool IsSound =>
        MaxHeldBuffers >= 2 && BufferBytes >= 1 && MaxConnections >= 1 &&
        (long)BufferBytes * BufferCount <= 1 << 30 && ResumeUnsentBytes >= 1 &&
        PauseUnsentBytes >= ResumeUnsentBytes && PauseUnsentBytes <= 1 << 30 && MaxUnsentParts >= 4;
}
