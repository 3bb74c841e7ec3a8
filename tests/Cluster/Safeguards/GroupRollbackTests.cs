using System.Text.Json;
using Ublk.ControlPlane.Explain;
using Ublk.Testing.Network;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Tests.Cluster.Standbys;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>Neither advice nor a cancellation leaves the volumes of a group at different moments.</summary>
public sealed class GroupRollbackTests
{
    [Fact]
    public async Task TheAdvisedUndoCoversTheGroup()
    {
        Assert.SkipUnless(Signals.IsRoot, "network namespaces need root");
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2, isApart: true);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            _ = await alpha.ServeFullAsync("a", 1, "alpha");
            _ = await alpha.ServeFullAsync("b", 24, "alpha", "beta");
            _ = await alpha.TakeAsync(Of("a,b", "monday"));
            (byte[] a, byte[] b) = (await alpha.FillAsync("a", 1, 7), await alpha.FillAsync("b", 24, 8));
            await alpha.DoAsync("volume", "detach", "a");
            await alpha.DoAsync("volume", "detach", "b");
            async Task UndoAsync(string message)
            {
                await alpha.TypeAdviceAsync(message, "snapshot rollback");
                AreSame(a, await alpha.BytesAsync("a"));
                AreSame(b, await alpha.BytesAsync("b"));
            }

            await UndoAsync((await alpha.DoAsync("snapshot", "rollback", "a,b@monday", "--yes")).Text);

            cluster.Slow(node: 1);
            string job = await alpha.BeginAsync("snapshot", "rollback", "a,b@monday", "--yes");
            await TestCluster.UntilVolumeAsync(alpha, "a", one => one.Member("restore") is null, "is done");
            string cancelled = (await alpha.DoAsync("job", "cancel", job)).Text;
            cluster.Network.Spoil(1, LineFaults.None, LineFaults.None);
            Assert.Contains("the copy to a has finished, but b may be partly written", cancelled);
            JsonElement finding = await alpha.FindingAsync("b", FindingCode.RestoreFailed);
            Assert.Contains(finding.GetProperty("command").GetString()!, cancelled);
            await UndoAsync(cancelled);
        });
    }

    [Fact]
    public async Task ACancellationSparesALaterRollback()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            _ = await alpha.CreateFullAsync("a", 1, seed: 1);
            _ = await alpha.CreateFullAsync("b", 1, seed: 2);
            await alpha.DoAsync("snapshot", "create", "a,b", "--name", "monday");
            byte[] tuesday = await alpha.RewriteAsync("b", 1, seed: 3);
            await alpha.DoAsync("snapshot", "create", "b", "--name", "tuesday");
            _ = await alpha.RewriteAsync("b", 1, seed: 4);

            // The jobs wait while no node may take their writers.
            await alpha.DoAsync("node", "cordon", "alpha");
            string first = await alpha.BeginAsync("snapshot", "rollback", "a,b@monday", "--yes", "--no-undo");
            string second = await alpha.BeginAsync("snapshot", "rollback", "b@tuesday", "--yes", "--no-undo");
            await alpha.DoAsync("job", "cancel", first);
            await alpha.DoAsync("node", "uncordon", "alpha");
            await alpha.DoAsync("job", second);
            AreSame(tuesday, await alpha.BytesAsync("b"));
        });
    }
}
