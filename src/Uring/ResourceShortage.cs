using System.ComponentModel;
using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <summary>
/// Recognizes failures that mean that the process lacks a resource, and not that a disk has failed or that
/// the program has a defect.
/// </summary>
public static class ResourceShortage
{
    /// <summary>A mapping was refused with EAGAIN: a serving process locks all its memory.</summary>
    public const string OfLockedMemory =
        "the process has reached its limit on locked memory; raise LimitMEMLOCK of its service";

    // The runtime throws the same exception for both.
    private const string OfMemoryOrThreads =
        "the process has run out of memory or threads; free memory, or raise MemoryMax or TasksMax of its " +
        "service";

    /// <summary>What is lacking and the remedy; null for another error.</summary>
    /// <param name="number">A positive error number.</param>
    public static string? Of(int number) => number switch
    {
        Errno.EMFILE => "the process has reached its limit on open files; raise LimitNOFILE of its service",
        Errno.ENFILE => "the host has reached its limit on open files; raise fs.file-max with sysctl",
        Errno.ENOMEM =>
            "the process has too little memory; free memory, or raise MemoryMax or LimitMEMLOCK of its " +
            "service",
        _ => null,
    };

    /// <summary>What is lacking and the remedy; null for another failure.</summary>
    public static string? Of(Exception failure) => failure switch
    {
        ShortageException => failure.Message,
        OutOfMemoryException => OfMemoryOrThreads,
        SystemCallException call => Of(call.Number),
        Win32Exception native => Of(native.NativeErrorCode),

        // The runtime's own file errors have the error number there.
        IOException when Of(failure.HResult) is { } lack => lack,
        { InnerException: { } cause } => Of(cause),
        _ => null,
    };

    /// <summary>The message of a failure, with the shortage that has caused it, if any.</summary>
    public static string Explain(Exception failure) => Of(failure) switch
    {
        null => failure.Message,
        var lack when failure.Message.Contains(lack, StringComparison.Ordinal) => failure.Message,
        var lack => failure is IOException ? $"{failure.Message}; {lack}" : lack,
    };
}

/// <summary>A resource is lacking that no error number names. The message has it and the remedy.</summary>
public sealed class ShortageException(string message) : IOException(message);
