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
    private (string? Version, string? Holder, long At) _seen;
    private volatile bool _isVacant;

    /// <summary>Whether the Lease had expired at the last look, so that no controller leads.</summary>
    public bool IsVacant => _isVacant;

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
            if (await api.GetAsync(KubeKind.Leases, KubeObject.KeyOf(api.Namespace, name), ended)
                is not { } lease)
            {
                // Argo CD does not apply the chart's Lease. With a holder, the new one must expire first.
                JsonObject made = KubeClient.At(["metadata", "name"], name);
                made["spec"] = KubeClient.At(["holderIdentity"], _seen.Holder ?? "unknown");
                await api.CreateAsync(KubeKind.Leases, api.Namespace, made, ended);
                return false;
            }

            // The holder of a deleted Lease may still be at work.
            if (lease.Metadata.ResourceVersion != _seen.Version)
            {
                string? holder = lease.Spec?.HolderIdentity ?? _seen.Holder;
                _seen = (lease.Metadata.ResourceVersion, holder, time.GetTimestamp());
            }

            _isVacant = time.GetElapsedTime(_seen.At) >= s_expired;
            if ((_seen.Holder ?? identity) != identity && !_isVacant)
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
            _isVacant = false;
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
