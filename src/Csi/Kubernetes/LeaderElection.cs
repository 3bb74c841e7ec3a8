using System.Text.Json.Nodes;
using Microsoft.Extensions.Logging;
using Ublk.Common;

namespace Ublk.Csi.Kubernetes;

/// <summary>
/// Lets one of the controllers work at a time, by a Lease. It compares no two hosts' clocks.
/// </summary>
/// <param name="identity">The name of this pod.</param>
internal sealed class LeaderElection(
    KubeClient api, string name, string identity, ILogger log, TimeProvider time)
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_held = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_expired = TimeSpan.FromSeconds(15);

    private readonly FailureLog _failures = new(log, "this controller cannot lead");
    private (string? Version, long At) _seen;

    /// <summary>
    /// Runs the work whenever this controller leads, and cancels it before another one may.
    /// </summary>
    /// <param name="requireFit">Throws if this controller could do nothing, and so should not lead.</param>
    public async Task RunAsync(
        Func<CancellationToken, Task> work, Func<CancellationToken, Task> requireFit,
        CancellationToken ending)
    {
        for (; ; await Task.Delay(s_period, time, ending))
        {
            using var held = new CancellationTokenSource(s_held, time);
            using var leading = CancellationTokenSource.CreateLinkedTokenSource(held.Token, ending);
            if (!await TryAsync(requireFit, leading.Token))
            {
                continue;
            }

            log.Said("this controller leads");
            Task working = work(leading.Token);
            while (await Task.WhenAny(working, Task.Delay(s_period, time, CancellationToken.None)) != working)
            {
                long began = time.GetTimestamp();
                if (await TryAsync(requireFit, leading.Token))
                {
                    held.CancelAfter(
                        TimeSpan.FromTicks(Math.Max(0, (s_held - time.GetElapsedTime(began)).Ticks)));
                }
            }

            if (!working.IsCanceled)
            {
                await working;
            }

            log.Said("this controller is no longer the leader");
        }
    }

    private async Task<bool> TryAsync(Func<CancellationToken, Task> requireFit, CancellationToken ended)
    {
        try
        {
            Lease lease = await api.GetAsync(KubeKind.Leases, KubeObject.KeyOf(api.Namespace, name), ended) ??
                throw new KubeException(null, $"there is no Lease {name}; 'helm upgrade' creates it again");
            _seen = lease.Metadata.ResourceVersion == _seen.Version ? _seen
                : (lease.Metadata.ResourceVersion, time.GetTimestamp());
            if ((lease.Spec?.HolderIdentity ?? identity) != identity &&
                time.GetElapsedTime(_seen.At) < s_expired)
            {
                return false;
            }

            await requireFit(ended);
            _ = await api.PatchAsync(KubeKind.Leases, lease, new JsonObject
            {
                ["spec"] = new JsonObject
                {
                    ["holderIdentity"] = identity, ["leaseDurationSeconds"] = (int)s_expired.TotalSeconds,
                    ["renewTime"] = $"{time.GetUtcNow().UtcDateTime:yyyy-MM-dd'T'HH:mm:ss.ffffff'Z'}",
                },
            }, ended);
            _failures.Clear();
            return true;
        }
        catch (Exception failure) when (
            failure is OperationCanceledException || ExitCodes.Of(failure) is not null)
        {
            if (!ended.IsCancellationRequested)
            {
                _failures.Tell(failure.Message);
            }

            return false;
        }
    }
}
