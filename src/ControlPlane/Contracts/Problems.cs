using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.WebUtilities;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Uring;

namespace Ublk.ControlPlane.Contracts;

/// <summary>
/// The one place that maps errors to API replies. A request that no command of this program could have sent
/// is a usage error.
/// </summary>
internal static class Problems
{
    /// <summary>The reply for an exception; null if the exception is unexpected.</summary>
    /// <param name="exception">What went wrong.</param>
    public static Problem? Of(Exception exception) => exception switch
    {
        RequestException wrong => Of(wrong.Status, wrong.Message, ExitCode.Usage),
        BadHttpRequestException wrong => Of(wrong.StatusCode, wrong.Message, ExitCode.Usage),
        MetadataException { Error: MetadataError.OutcomeUnknown } unknown => Of(
            StatusCodes.Status504GatewayTimeout, unknown.Message, ExitCodes.Of(unknown)!.Value),
        // Nothing was done; the same request may be made again.
        MetadataException unavailable => Of(
            StatusCodes.Status503ServiceUnavailable, unavailable.Message, ExitCodes.Of(unavailable)!.Value),
        CommandException command =>
            Of(command.Code, command.Reason, command.Message) with { Advice = command.Advice },
        _ when ResourceShortage.Of(exception) is not null => Of(
            ExitCode.Failure, reason: null,
            $"the daemon cannot do that: {ResourceShortage.Explain(exception)}"),
        _ when ExitCodes.Of(exception) is { } code => Of(code, Reasons.Of(exception), exception.Message),
        _ => null,
    };

    /// <summary>The same for a server whose daemon may have stopped the parts that a request uses.</summary>
    public static Problem? Of(Exception exception, bool isStopping) =>
        isStopping && exception is OperationCanceledException or ObjectDisposedException
            ? Of(StatusCodes.Status503ServiceUnavailable, new CommandException(
                ExitCode.Failure, "the daemon is being stopped", "try again when it is back"))
            : Of(exception);

    /// <summary>Creates a problem document.</summary>
    /// <param name="status">HTTP status code.</param>
    /// <param name="detail">What is wrong, where, and how to fix it.</param>
    /// <param name="code">The matching exit code of the command line.</param>
    public static Problem Of(int status, string detail, ExitCode code) => new()
    {
        Title = ReasonPhrases.GetReasonPhrase(status),
        Status = status,
        Detail = detail,
        ExitCode = (int)code,
        Reason = ReasonOf(status),
    };

    /// <summary>The reply for an error whose HTTP status does not follow from its exit code.</summary>
    public static Problem Of(int status, CommandException error) =>
        Of(status, error.Message, error.Code) with { Advice = error.Advice };

    private static Problem Of(ExitCode code, string? reason, string detail)
    {
        int status = reason switch
        {
            Reasons.NoSpace => StatusCodes.Status507InsufficientStorage,
            Reasons.TooFewNodes => StatusCodes.Status409Conflict,
            _ => StatusOf(code),
        };
        return Of(status, detail, code) with { Reason = reason ?? ReasonOf(status) };
    }

    private static string ReasonOf(int status) => status switch
    {
        StatusCodes.Status401Unauthorized => "unauthenticated",
        StatusCodes.Status403Forbidden => "forbidden",
        StatusCodes.Status404NotFound => "not-found",
        StatusCodes.Status409Conflict => "conflict",
        StatusCodes.Status422UnprocessableEntity => "bad-data",
        StatusCodes.Status501NotImplemented => "unsupported",
        StatusCodes.Status503ServiceUnavailable => "unavailable",
        StatusCodes.Status504GatewayTimeout => "timed-out",
        < StatusCodes.Status500InternalServerError => "invalid",
        _ => "failed",
    };

    private static int StatusOf(ExitCode code) => code switch
    {
        ExitCode.Usage => StatusCodes.Status400BadRequest,
        ExitCode.NoPermission => StatusCodes.Status403Forbidden,
        ExitCode.NotFound => StatusCodes.Status404NotFound,
        ExitCode.Busy => StatusCodes.Status409Conflict,
        ExitCode.BadImage => StatusCodes.Status422UnprocessableEntity,
        ExitCode.Unsupported => StatusCodes.Status501NotImplemented,
        ExitCode.TimedOut => StatusCodes.Status504GatewayTimeout,
        _ => StatusCodes.Status500InternalServerError,
    };
}
