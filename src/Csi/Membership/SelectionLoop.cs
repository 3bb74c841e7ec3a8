using System.Net;
using Ublk.Csi.Controllers;
using Ublk.Csi.Kubernetes;

namespace Ublk.Csi.Membership;

/// <summary>
/// Labels the Nodes that are to get a daemon. Every controller runs it, because none can lead before there
/// are daemons.
/// </summary>
internal sealed class SelectionLoop(ControllerContext context, string release)
{
    public Task RunAsync(CancellationToken ending) => new WorkLoop(context, List).RunAsync(ending);

    private static IEnumerable<KubeNode> Unlabelled(KubeState state) =>
        state.Nodes.Values.Where(node => node.Label(NodeSelection.Label) is null);

    private IEnumerable<WorkItem> List(KubeState state) => Unlabelled(state).Any()
        ? [new WorkItem("the selection of nodes", LabelAsync) { Rest = TimeSpan.FromSeconds(3) }] : [];

    private async Task LabelAsync(CancellationToken ended)
    {
        NodeSelection? selection = await NodeSelection.ReadAsync(context.Api, $"{release}-node", ended);
        foreach (KubeNode node in Unlabelled(context.State).Where(one => selection?.Admits(one) == true))
        {
            try
            {
                _ = await context.Api.PatchAsync(
                    KubeKind.Nodes, node, KubeClient.At(["metadata", "labels", NodeSelection.Label], "true"),
                    ended);
            }
            catch (KubeException raced) when (raced.Status == HttpStatusCode.Conflict)
            {
                // Another controller was faster, or the next round tries again.
            }
        }
    }
}
