using System.Text.Json.Nodes;
using Grpc.Core;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Kubernetes;
using Ublk.Csi.Protocol;
using Ublk.Csi.Provisioning;
using static Ublk.Csi.Kubernetes.KubeClient;

namespace Ublk.Csi.Controllers;

/// <summary>
/// Tells the scheduler how much room each class has, and users what is wrong with their volumes.
/// </summary>
internal sealed class StatusReporter(ControllerContext context, VolumeProvisioner volumes)
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(10);

    // For each volume that is not well, whether that was told. An attach, too, is unwell for a moment, so a
    // trouble is told when it is seen for the second time.
    private Dictionary<string, bool> _troubles = [];

    public IEnumerable<WorkItem> List() =>
    [
        .. from kind in context.Classes.Values
           select new WorkItem($"capacity of {kind.Metadata.Uid}", ended => PublishAsync(kind, ended))
           {
               Rest = s_period, Failure = (KubeKind.Classes, kind, "CapacityUnknown"),
           },
        new WorkItem("the check of volumes", CheckAsync) { Rest = s_period },
    ];

    /// <summary>
    /// The check for each controller. None leads while the metadata has no leader, when users need it most.
    /// </summary>
    public WorkItem WhileNobodyLeads(LeaderElection election) => new("the check of volumes", async ended =>
    {
        if (election.IsVacant)
        {
            await CheckAsync(ended);
        }
    }) { Rest = s_period };

    private async Task PublishAsync(StorageClass kind, CancellationToken ended)
    {
        GetCapacityResponse? room;
        try
        {
            room = await volumes.CapacityAsync(new() { Parameters = { kind.Parameters ?? [] } }, ended);
        }
        catch (Exception wrong) when (CsiErrors.StatusOf(wrong)?.StatusCode == StatusCode.InvalidArgument)
        {
            room = null;
        }

        // For a wrong class, or one that no disks fit, the scheduler would blame a lack of room. This way,
        // the claim gets the event that names the cause.
        room = room?.MaximumVolumeSize > 0 ? room : await volumes.CapacityAsync(new(), ended);
        string name = $"qublk-{kind.Metadata.Uid}";
        string key = KubeObject.KeyOf(context.Api.Namespace, name);
        await context.Api.ApplyAsync(KubeKind.Capacities, key, new JsonObject
        {
            ["metadata"] = new JsonObject
            {
                ["name"] = name, ["ownerReferences"] = new JsonArray(KubeKind.Classes.ReferenceTo(kind)),
            },
            ["storageClassName"] = kind.Name,
            ["nodeTopology"] = At(["matchLabels", DriverNames.AttachableKey], "true"),
            ["capacity"] = Rounded(room.AvailableCapacity),
            ["maximumVolumeSize"] = Rounded(room.MaximumVolumeSize ?? 0),
        }, ended);

        // To its seven highest bits, so that Kubernetes need not store every small change.
        static string Rounded(long bytes) =>
            Quantity.Of(bytes & (-1L << Math.Max(0, 57 - (int)long.LeadingZeroCount(bytes))));
    }

    private async Task CheckAsync(CancellationToken ended)
    {
        var views = (await context.Daemon.CallAsync(VolumeApi.Volumes, ended))
            .ToDictionary(view => view.Name, StringComparer.Ordinal);
        Dictionary<string, bool> before = _troubles;
        _troubles = views.Values.Where(view => !view.IsWell())
            .ToDictionary(view => view.Name, view => before.ContainsKey(view.Name), StringComparer.Ordinal);
        KubeState state = context.State;
        foreach (Claim claim in state.Claims.Values)
        {
            if (state.VolumeOf(claim.Key)?.Handle is { } name &&
                views.TryGetValue(name, out VolumeView? view) &&
                (_troubles.GetValueOrDefault(name) || before.GetValueOrDefault(name)))
            {
                VolumeCondition condition = await context.Daemon.ConditionAsync(view, ended);
                if (condition.Abnormal)
                {
                    condition.Message = $"The volume's health is {view.Health}. {condition.Message}";
                }

                await TellAsync(KubeKind.Claims, claim, condition, ended);
                foreach (Pod pod in state.Users[claim.Key])
                {
                    await TellAsync(KubeKind.Pods, pod, condition, ended);
                }
            }
        }
    }

    private Task TellAsync(
        KubeKind kind, KubeObject subject, VolumeCondition found, CancellationToken ended) =>
        context.Events.TellAsync(
            kind, subject, found.Abnormal ? "VolumeConditionAbnormal" : "VolumeConditionNormal",
            found.Message, ended, found.Abnormal);
}
