using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>A witness needs little bandwidth.</summary>
[Trait("Kind", "Long")]
public sealed class SlowWitnessTests
{
    [Fact]
    public async Task AWitnessBehindOneMegabitJoinsAnAgedClusterAndCatchesUp()
    {
        Assert.SkipUnless(Signals.IsRoot, "network namespaces need root");
        await using TestCluster cluster = await TestCluster.StartAsync(strangers: 1, isApart: true);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode witness) = (cluster.Alpha, cluster.Gamma);
            await ChangeAsync(alpha, 4_000);
            await cluster.Network.LimitAsync(2, "1mbit");
            await cluster.Network.LimitSendingAsync(2, "1mbit");
            await witness.DoAsync(
                "node", "join", await cluster.TokenAsync(), "--witness", "--address", witness.Address,
                "--name", witness.Name);
            await TestCluster.UntilVotersAsync(witness, 3);

            await witness.TerminateAsync();
            await ChangeAsync(alpha, 10_000);
            await witness.StartAsync();

            // Without beta, nothing is committed before the witness has all of that.
            await cluster.Beta.KillAsync();
            await TestCluster.UntilChangedAsync(alpha);
            await TestCluster.UntilChangedAsync(witness);
        });
    }

    private static async Task ChangeAsync(TestNode node, int count)
    {
        using AdminClient client = node.Client();
        await Parallel.ForAsync(
            0, count / 2, new ParallelOptions { MaxDegreeOfParallelism = 16 },
            async (_, ended) =>
            {
                TokenView token = await client.CallAsync(TokenApi.CreateToken, new TokenRequest(), ended);
                await client.CallAsync(TokenApi.RevokeToken.For(token.Id), ended);
            });
    }
}
