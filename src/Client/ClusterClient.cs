using System.Net.Sockets;

namespace Ublk.Client;

/// <summary>
/// The admin API of a Ublk cluster, with one method for each operation of its OpenAPI document. Any thread
/// may call it. It keeps no connection open, never repeats an order, and sets no time limit for a reply.
/// </summary>
public sealed partial class ClusterClient
{
    private readonly AdminApi _api;

    private ClusterClient(AdminApi api) => _api = api;

    /// <summary>A client of the daemon on this host. Only the daemon's user may use it.</summary>
    /// <param name="path">
    /// The daemon's socket; null for admin.sock in $QUBLK_RUN_DIR, or else in /run/qublk.
    /// </param>
    /// <exception cref="ClusterException">No socket can have this path.</exception>
    public static ClusterClient FromSocket(string? path = null)
    {
        path ??= Path.Join(Environment.GetEnvironmentVariable("QUBLK_RUN_DIR") ?? "/run/qublk", "admin.sock");
        try
        {
            return new(new AdminApi([new Daemon(path, new UnixDomainSocketEndPoint(path), Access: null)]));
        }
        catch (ArgumentOutOfRangeException wrong)
        {
            throw new ClusterException(
                ExitCodes.Usage, $"'{path}' is too long for the name of a socket, or empty", wrong);
        }
    }

    /// <summary>A client that reaches the cluster over HTTPS, at the first node that answers.</summary>
    /// <param name="path">A file that <c>qublk access create</c> has printed.</param>
    /// <exception cref="ClusterException">The file is unreadable, or is not an access file.</exception>
    public static ClusterClient FromAccessFile(string path)
    {
        try
        {
            return new(new AdminApi(AccessFile.Parse(File.ReadAllText(path), path).Daemons));
        }
        catch (Exception failure) when (
            failure is IOException or UnauthorizedAccessException or ArgumentException)
        {
            int code = failure switch
            {
                FileNotFoundException or DirectoryNotFoundException => ExitCodes.NotFound,
                UnauthorizedAccessException => ExitCodes.NoPermission,
                _ => ExitCodes.Failure,
            };
            throw new ClusterException(code, $"cannot read the access file: {failure.Message}", failure);
        }
    }

    /// <summary>The same as <see cref="FromAccessFile"/>, for a text from a store of secrets.</summary>
    /// <param name="json">What <c>qublk access create</c> has printed.</param>
    /// <exception cref="ClusterException">The text is not that of an access file.</exception>
    public static ClusterClient FromAccessText(string json) =>
        new(new AdminApi(AccessFile.Parse(json, "the text").Daemons));

    /// <summary>Waits until a job is done.</summary>
    /// <param name="job">A job that this client has just started.</param>
    /// <param name="progress">Hears of each change; null for none.</param>
    /// <param name="cancellationToken">Ends the wait; the job goes on.</param>
    /// <returns>The finished job.</returns>
    /// <exception cref="ClusterException">The job has failed, or no node tells of it.</exception>
    public async Task<JobView> WaitAsync(
        JobView job, IProgress<JobView>? progress = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(job);
        while (job.Stage != JobStage.Done)
        {
            if (job.Stage == JobStage.Failed || job.ExitCode != 0)
            {
                throw new ClusterException(
                    Math.Max(job.ExitCode, ExitCodes.Failure), $"{job.Title}: {job.Step}");
            }

            JobView next = await NextAsync(job, mayRepeat: true, cancellationToken).ConfigureAwait(false);
            if (next.Version != job.Version)
            {
                progress?.Report(next);
            }

            job = next;
        }

        return job;
    }

    private async Task<JobView> NextAsync(JobView job, bool mayRepeat, CancellationToken cancellationToken)
    {
        JobView next;
        try
        {
            next = await JobAsync(job.Id, job.Version, cancellationToken).ConfigureAwait(false);
        }
        catch (ClusterException failure) when (mayRepeat && failure.Problem is null or { Status: >= 500 })
        {
            // The node may have stopped during the wait, and the others know the job too.
            return await NextAsync(job, mayRepeat: false, cancellationToken).ConfigureAwait(false);
        }
        catch (ClusterException failure)
        {
            throw Lost(failure.ExitCode, failure.Message, failure);
        }

        // Until the cluster records jobs, a daemon that has restarted gives the number to another job.
        return next.BeganAt == job.BeganAt ? next
            : throw Lost(ExitCodes.Failure, "the daemon has another job of this number", null);

        ClusterException Lost(int code, string why, ClusterException? cause) =>
            new(code, $"cannot follow job {job.Id} ({job.Title}), which may go on: {why}", cause)
            {
                Problem = cause?.Problem,
                IsOutcomeUnknown = true,
            };
    }
}
