using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.ControlPlane.Client;

/// <summary>The cluster that a standby follows. Its errors say that they come from there.</summary>
internal sealed class SourceCluster(string id, IAdminLink link, TimeProvider time) : IDisposable
{
    // For a daemon that hangs. A cut may take a quarter of it, and the blocks in flight all on a slow link.
    private static readonly TimeSpan s_limit = TimeSpan.FromMinutes(2);

    public string Id => id;

    public AdminClient Client { get; } = new(link);

    /// <param name="access">The text of an access file.</param>
    /// <exception cref="CommandException">It is not usable.</exception>
    public static SourceCluster Of(string access, TimeProvider time)
    {
        var file = AccessFile.Parse(access, "the standby's access");
        return new(file.Cluster, new ClusterLink(file, time), time);
    }

    public Task<TReply> CallAsync<TRequest, TReply>(
        Endpoint<TRequest, TReply> endpoint, TRequest request, CancellationToken ended) =>
        CallAsync(limit => Client.CallAsync(endpoint, request, limit), ended);

    public async Task<T> CallAsync<T>(Func<CancellationToken, Task<T>> call, CancellationToken ended)
    {
        using var limit = new CancellationTokenSource(s_limit, time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, ended);
        try
        {
            return await call(both.Token);
        }
        catch (OperationCanceledException) when (!ended.IsCancellationRequested)
        {
            throw new CommandException(
                ExitCode.TimedOut, $"the source cluster has not answered within {s_limit.TotalSeconds} s");
        }
        catch (CommandException refusal) when (refusal.Code == ExitCode.NoPermission)
        {
            // The source's own advice is for other clients, and names another role.
            throw new CommandException(refusal.Code,
                $"in the source cluster: {refusal.Problem}",
                "make a new access there: qublk access create NAME --role standby --volumes VOLUME");
        }
        catch (CommandException failure)
        {
            throw new CommandException(
                failure.Code, $"in the source cluster: {failure.Problem}", failure.Advice);
        }
    }

    public void Dispose() => Client.Dispose();
}
