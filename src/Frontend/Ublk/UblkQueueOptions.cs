namespace Ublk.Frontend.Ublk;

/// <summary>How a queue serves its requests.</summary>
public sealed record UblkQueueOptions
{
    /// <summary>Maximum requests in flight.</summary>
    public required int Depth { get; init; }

    /// <summary>Longest read or write in bytes; at most a block of the payload pool.</summary>
    public required int MaxTransferBytes { get; init; }

    /// <summary>How payload moves.</summary>
    public required UblkDataPath DataPath { get; init; }

    /// <summary>The device has AUTO_BUF_REG, so every command must name a place, on any path.</summary>
    public required bool HasAutoBuffers { get; init; }

    /// <summary>
    /// Requests whose pages cannot be registered are delivered all the same and copied. Only tests
    /// switch this off: the client gets EIO then.
    /// </summary>
    public bool FallsBack { get; init; } = true;

    /// <summary>
    /// Writes are copied once before they go to the target. If false, a target may write from the request's
    /// own pages, which the client can still change: safe only for an unreplicated image.
    /// </summary>
    public bool CopiesWrites { get; init; } = true;

    /// <summary>After this time a request is answered with ETIMEDOUT; zero for never.</summary>
    public TimeSpan RequestTimeout { get; init; } = TimeSpan.Zero;
}

/// <summary>Receives the events of a queue as a whole, on the loop's thread.</summary>
public interface IUblkQueueOwner
{
    /// <summary>The driver ended the last tag; no request is in flight.</summary>
    void OnQueueEnded();

    /// <summary>The driver permanently refused a command; the tag is lost.</summary>
    /// <param name="message">What was refused and why.</param>
    void OnQueueFault(string message);
}
