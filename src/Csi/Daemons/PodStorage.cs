using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Client;
using Ublk.Csi.Kubernetes;
using Ublk.Csi.Membership;

namespace Ublk.Csi.Daemons;

/// <summary>
/// Gives a node the disks of the chart's values, or none if its Node is short-lived. One caller at a time.
/// </summary>
/// <param name="guard">The name of the drain guards' template.</param>
/// <param name="file">Null if the chart asks for no disk in a file.</param>
internal sealed class PodStorage(
    NodeGroup group, IPodDisk? file, string guard, AdminClient daemon, KubeClient api, ILogger log,
    TimeProvider time) : IAsyncDisposable
{
    private readonly EventRecorder _events = new(api, log, time);
    private readonly CancellationTokenSource _stopping = new();
    private Task? _disks;
    private Task _file = Task.CompletedTask;
    private string? _risk;
    private bool _isAccepted;

    public bool StoresNothing => group.StoresNothing() || _risk is not null;

    /// <summary>Judges the Node anew until <see cref="SetUp"/>, and tells of a refusal.</summary>
    public async Task CheckAsync(KubeNode host, CancellationToken ended)
    {
        if (_disks is { IsFaulted: true })
        {
            await _disks;
        }

        if (_disks is null && !group.StoresNothing())
        {
            if (host.HasTaint("karpenter.sh/unregistered"))
            {
                throw new KubeException(null, $"Karpenter has not registered Node {host.Name} yet");
            }

            PodTemplate? template =
                await api.GetAsync(KubeKind.PodTemplates, KubeObject.KeyOf(api.Namespace, guard), ended);
            bool isGuarded = template?.Annotation(DriverNames.GuardEnabled) != "false";
            _risk = await NodeLifetime.RiskOfAsync(api, host, isGuarded, ended);
            _isAccepted = host.Label(NodeLifetime.StoreAnyway) == "true";
        }

        if (_risk is not null)
        {
            await _events.TellAsync(KubeKind.Nodes, host, "StoresNoReplicas",
                $"this node gets no replicas, because {_risk}. After a change, delete its daemon's pod; " +
                "'qublk disk add PATH' in the next one ends the drain of a disk", ended);
        }
    }

    /// <summary>Begins the work, once. The node must be a member.</summary>
    public void SetUp()
    {
        if (_disks is not null)
        {
            return;
        }

        if (_risk is not null)
        {
            _disks = NodeGroup.GiveUpDisksAsync(daemon, log, time, _stopping.Token);
            return;
        }

        NodeGroup wanted = group;
        if (file is not null && group.UseDataDir != false)
        {
            // Otherwise the group would bring back the disk that the file replaces.
            wanted = group with { UseDataDir = null };
            _file = file.AddAsync(daemon, _stopping.Token);
        }
        else if (_isAccepted)
        {
            // An earlier pod may have given it up.
            wanted = group with { UseDataDir = group.UseDataDir ?? true };
        }

        _disks = wanted.SetUpDisksAsync(daemon, log, time, _stopping.Token);
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await Task.WhenAll(_file, _disks ?? _file).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _stopping.Dispose();
    }
}
