using Grpc.Core;
using Grpc.Core.Interceptors;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Csi;

/// <summary>Turns failures into the status codes of the CSI specification.</summary>
internal sealed class CsiErrors(ILogger<CsiErrors> log) : Interceptor
{
    public static RpcException Fail(StatusCode code, string message) => new(new Status(code, message));

    public static RpcException Invalid(string message) => Fail(StatusCode.InvalidArgument, message);

    /// <summary>A member that a request must have.</summary>
    public static T Required<T>(T? value, string name) where T : class =>
        value is null or "" ? throw Invalid($"the request lacks {name}") : value;

    /// <summary>The name of the volume with this ID.</summary>
    public static string VolumeOf(string id) => ClusterRules.ProblemOfName(Required(id, "a volume")) is null
        ? id : throw Fail(StatusCode.NotFound, $"there is no volume {id}");

    /// <summary>Null for an exception that is a bug.</summary>
    public static Status? StatusOf(Exception failure)
    {
        if (failure is RpcException known)
        {
            return known.Status;
        }

        if (ExitCodes.Of(failure) is { } code)
        {
            return new Status(CodeOf(code, Reasons.Of(failure)), failure.Message);
        }

        return null;
    }

    /// <summary>Waits for a call; null if what it names does not exist.</summary>
    public static async Task<T?> FindAsync<T>(Task<T> call) where T : class
    {
        await IfExistsAsync(() => call);
        return call.IsCompletedSuccessfully ? await call : null;
    }

    /// <summary>Makes a call that has nothing to do if what it names does not exist.</summary>
    public static async Task IfExistsAsync(Func<Task> call)
    {
        try
        {
            await call();
        }
        catch (Exception missing) when (StatusOf(missing)?.StatusCode == StatusCode.NotFound)
        {
            // It is gone already.
        }
    }

    public override async Task<TResponse> UnaryServerHandler<TRequest, TResponse>(
        TRequest request, ServerCallContext context, UnaryServerMethod<TRequest, TResponse> continuation)
    {
        try
        {
            return await continuation(request, context);
        }
        catch (OperationCanceledException) when (context.CancellationToken.IsCancellationRequested)
        {
            throw Fail(StatusCode.Cancelled, "the caller has stopped waiting");
        }
        catch (Exception failure) when (StatusOf(failure) is { } status)
        {
            // Never the request: it may hold a key, or secret mount options.
            log.Failed(context.Method, status.Detail);
            throw new RpcException(status);
        }
    }

    private static StatusCode CodeOf(ExitCode code, string? reason) => (code, reason) switch
    {
        (_, Reasons.NoSpace or Reasons.TooFewNodes) => StatusCode.ResourceExhausted,
        (_, Reasons.Exists) => StatusCode.AlreadyExists,
        (ExitCode.Usage, _) => StatusCode.InvalidArgument,
        (ExitCode.NotFound, _) => StatusCode.NotFound,
        (ExitCode.Busy or ExitCode.Unsupported or ExitCode.NoPermission, _) => StatusCode.FailedPrecondition,

        // The caller then knows that the request may have been carried out.
        _ => StatusCode.Unavailable,
    };
}
