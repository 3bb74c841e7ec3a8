using Ublk.Frontend.Ublk;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Common;

/// <summary>What the program's exit codes mean; scripts may rely on them.</summary>
internal enum ExitCode
{
    /// <summary>Done.</summary>
    Success = 0,
    /// <summary>Any other failure; see the message.</summary>
    Failure = 1,
    /// <summary>Usage error: unknown command, option or value.</summary>
    Usage = 2,
    /// <summary>The kernel lacks ublk or a required feature.</summary>
    Unsupported = 3,
    /// <summary>Not allowed.</summary>
    NoPermission = 4,
    /// <summary>No such device, image or file.</summary>
    NotFound = 5,
    /// <summary>In use, or the number is taken.</summary>
    Busy = 6,
    /// <summary>
    /// The image, the metadata of a replica, or a captured stream is unusable: wrong type, size or alignment,
    /// damaged, or not what was asked for.
    /// </summary>
    BadImage = 7,
    /// <summary>
    /// The driver, the serving process or the cluster's metadata did not reply in time; the request may have
    /// been carried out.
    /// </summary>
    TimedOut = 8,
    /// <summary>A drill's verdict is FAIL, or a volume would not survive the loss of a node.</summary>
    DrillFailed = 10,
    /// <summary>A drill's verdict is INCONCLUSIVE.</summary>
    DrillInconclusive = 11,
    /// <summary>A signal interrupted the wait; the request may still be carried out.</summary>
    Interrupted = 130,
}

/// <summary>An exception that knows the exit code of the command it ends.</summary>
internal interface IHasExitCode
{
    ExitCode Code { get; }
}

/// <summary>A command fails with a message for people and a code for scripts.</summary>
internal sealed class CommandException(ExitCode code, string problem, string? advice = null)
    : Exception(advice is null ? problem : $"{problem}; {advice}"), IHasExitCode
{
    public ExitCode Code { get; } = code;

    /// <summary>What is wrong, and where.</summary>
    public string Problem { get; } = problem;

    /// <summary>What the user can do about it.</summary>
    public string? Advice { get; } = advice;

    /// <summary>One of <see cref="Reasons"/>; null if the exit code says all that is known.</summary>
    public string? Reason { get; init; }

    /// <summary>A request is refused for the present state of things, before it has had any effect.</summary>
    public static CommandException Unchanged(string problem, string? advice = null) =>
        new(ExitCode.Busy, $"nothing was changed: {problem}", advice);

    /// <summary>The same error with further advice, after any that it has.</summary>
    public CommandException WithAdvice(string more) =>
        new(Code, Problem, Advice is null ? more : $"{Advice}; {more}") { Reason = Reason };

    /// <summary>
    /// Rebuilds an error from its whole message and the advice at the end of that message. If the message
    /// does not end with the advice, all of it is the problem.
    /// </summary>
    public static CommandException FromMessage(
        ExitCode code, string message, string? advice, string? reason = null)
    {
        // An error of another type gives only a message with the advice in it.
        advice ??= message.Split("; ", 2).ElementAtOrDefault(1);
        string ending = $"; {advice}";
        if (advice is null || !message.EndsWith(ending, StringComparison.Ordinal))
        {
            return new CommandException(code, message) { Reason = reason };
        }

        return new CommandException(code, message[..^ending.Length], advice) { Reason = reason };
    }
}

/// <summary>The one place where exceptions become exit codes.</summary>
internal static class ExitCodes
{
    /// <summary>The code for an exception; null for one that is a bug.</summary>
    public static ExitCode? Of(Exception exception) => exception switch
    {
        IHasExitCode known => known.Code,
        UblkException ublk => Of(ublk.Error),
        ReplicaStoreException replica => Of(replica.Error),
        BlockImageException image => Of(image.Error),
        VolumeGrowthException growth => Of(growth.Error),
        SystemCallException { Number: Errno.ENOSYS } => ExitCode.Unsupported,
        SystemCallException { Number: Errno.EPERM or Errno.EACCES } => ExitCode.NoPermission,
        UnauthorizedAccessException => ExitCode.NoPermission,
        LoopFullException or IOException => ExitCode.Failure,
        _ => null,
    };

    /// <summary>Waits for work, and returns why it has failed, or null. A bug is still thrown.</summary>
    public static async Task<string?> ProblemOfAsync(Task work)
    {
        try
        {
            await work;
            return null;
        }
        catch (Exception failure) when (Of(failure) is not null)
        {
            return failure.Message;
        }
    }

    private static ExitCode Of(UblkError error) => error switch
    {
        UblkError.NoDriver or UblkError.KernelTooOld => ExitCode.Unsupported,
        UblkError.NoPermission => ExitCode.NoPermission,
        UblkError.NoSuchDevice => ExitCode.NotFound,
        UblkError.IdTaken or UblkError.Busy => ExitCode.Busy,
        UblkError.Mismatch => ExitCode.BadImage,
        UblkError.TimedOut => ExitCode.TimedOut,
        _ => ExitCode.Failure,
    };

    private static ExitCode Of(ReplicaStoreError error) => error switch
    {
        ReplicaStoreError.Missing => ExitCode.NotFound,
        ReplicaStoreError.Busy => ExitCode.Busy,
        ReplicaStoreError.Failed or ReplicaStoreError.NoSpace => ExitCode.Failure,
        _ => ExitCode.BadImage,
    };

    private static ExitCode Of(VolumeGrowthError error) => error switch
    {
        VolumeGrowthError.WrongSize => ExitCode.Usage,
        VolumeGrowthError.Busy => ExitCode.Busy,
        _ => ExitCode.Failure,
    };

    private static ExitCode Of(BlockImageError error) => error switch
    {
        BlockImageError.Missing => ExitCode.NotFound,
        BlockImageError.NoPermission => ExitCode.NoPermission,
        BlockImageError.Busy => ExitCode.Busy,
        BlockImageError.WrongType or BlockImageError.WrongSize or BlockImageError.NotDirect =>
            ExitCode.BadImage,
        _ => ExitCode.Failure,
    };
}
