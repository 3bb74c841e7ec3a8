using System.CommandLine;
using System.CommandLine.Parsing;
using System.Globalization;
using Ublk.Cli.Help;
using Ublk.Cli.Snapshot;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Node;

/// <summary>Cluster-wide commands: status and settings.</summary>
internal static class ClusterCommands
{
    /// <summary>Shows the cluster's status.</summary>
    public static Command Status() => new Command("status", "Show the cluster's nodes, volumes and jobs")
        .AsksDaemon().Runs(async session =>
        {
            ClusterView cluster = await session.Cluster.CallAsync(ClusterApi.Status, session.Ended);
            string[] notices = await LowSpaceNotice.OfAsync(session, cluster);
            return session.Answer(cluster, AdminJson.Default.ClusterView, (view, output) =>
            {
                AdminTables.Status(view, output);
                Array.ForEach(notices, output.Say);
            });
        });

    /// <summary>Changes cluster-wide settings.</summary>
    public static Command Cluster()
    {
        var overcommit = new Option<double>("--overcommit")
        {
            Description = "How many times a disk's free space may be promised to volumes: 1 (no " +
                $"overcommit) to {ClusterRules.MaxOvercommit}, or a percentage such as 150%",
            HelpName = "FACTOR",
            Required = true,
            CustomParser = ParseFactor,
        };
        return new Command("cluster", "Change settings of the whole cluster")
        {
            new Verb("set", "Change settings of the whole cluster",
                "Existing volumes are not changed.",
                examples: ["cluster set --overcommit 150%"])
            {
                overcommit,
            }.Changes(session => SetAsync(session, new ClusterChange(session.Value(overcommit)))),
            new Verb("rotate", "Replace the cluster's certificate authority and all nodes' keys",
                "Use this after a voter's disk was lost or stolen, once that node is removed or replaced. " +
                "All nodes must answer. I/O continues.",
                examples: ["cluster rotate"])
                .Changes(async session => session.Answer(
                    isChanged: true, await session.Cluster.CallAsync(ClusterApi.RotateCluster, session.Ended),
                    AdminJson.Default.RotationView, TellOfRotation)),
        }.AsksDaemon();
    }

    private static void TellOfRotation(RotationView rotation, Output output)
    {
        output.Say("the cluster has a new certificate authority, and its nodes trust the old ones no more");
        foreach (string access in rotation.Accesses)
        {
            output.Say($"the file of access {access} still trusts an old authority; revoke it, and create " +
                "it again");
        }

        foreach (string standby in rotation.Standbys)
        {
            output.Say($"each voter's disk has held the access of standby {standby}; replace it in the " +
                $"source cluster, and then run: qublk standby set {standby} --from ACCESS");
        }

        foreach (string volume in rotation.NvmeVolumes)
        {
            output.Say($"each node's disk has held the NVMe secret of volume {volume}; detach the volume, " +
                "and attach it with a new --nvme-secret");
        }
    }

    private static async Task<int> SetAsync(AdminSession session, ClusterChange change)
    {
        ClusterView? before =
            await session.BeforeAsync(() => session.Cluster.CallAsync(ClusterApi.Status, session.Ended));
        return session.Answer(
            before?.Overcommit != change.Overcommit,
            await session.Cluster.CallAsync(ClusterApi.ChangeCluster, change, session.Ended),
            AdminJson.Default.ClusterView,
            (cluster, output) => output.Say(AdminTables.Overcommit(cluster.Overcommit)));
    }

    private static double ParseFactor(ArgumentResult result)
    {
        string text = result.Tokens[0].Value.Trim();
        bool isPercent = text.EndsWith('%');
        if (double.TryParse(
            isPercent ? text[..^1] : text, NumberStyles.AllowDecimalPoint | NumberStyles.AllowTrailingWhite,
            CultureInfo.InvariantCulture, out double value))
        {
            return isPercent ? value / 100 : value;
        }

        result.AddError($"'{text}' is not a valid factor; write a number such as 1.5, or 150%");
        return 0;
    }
}
