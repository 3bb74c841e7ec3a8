using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Volume;

/// <summary>Commands that put a volume on two nodes for a live migration.</summary>
internal sealed class VolumeSharingCommands(CompletionNames names)
{
    /// <summary>Both nodes of a sharing and their frontends, in one line.</summary>
    public static string Describe(SharingView sharing) =>
        $"{Describe(sharing.Source)} and {Describe(sharing.Destination)}";

    public Command Share()
    {
        Argument<string> name = names.Volume();
        Argument<string> node = Node("The node that the guest will migrate to");
        var nbd = new Option<string?>("--nbd")
        {
            Description = "Address of the NBD export on that node (default: the same as on the first node)",
            HelpName = "SOCKET|HOST:PORT",
        };
        Option<bool> insecure = TlsFileOptions.InsecureOption();
        return new Verb("share", "Attach a volume to a second node for a live migration",
            "The volume must be attached already. The two nodes take turns as its writer. Use this only to " +
            "migrate a guest: two independent users would corrupt a filesystem.",
            examples: ["volume share vm1 beta"])
        {
            name, node, nbd, insecure,
        }.Changes(async session =>
        {
            var request = new ShareRequest(session.Value(node), session.Value(nbd))
            {
                IsInsecure = session.Value(insecure) ? true : null,
            };
            VolumeView? before = await session.BeforeAsync(session.Value(name));
            VolumeView view = await session.Cluster.CallAsync(
                VolumeApi.ShareVolume.For(session.Value(name)), request, session.Ended);
            return await AnswerAsync(session, before, view);
        });
    }

    public Command Unshare()
    {
        Argument<string> name = names.Volume();
        Argument<string> node =
            Node("The node to remove the volume from: the source after a migration, the destination if it " +
                "failed");
        var force = new Option<bool>("--force")
        {
            Description = "Unshare even if the volume is in use on that node (its users get errors) or the " +
                "node is unreachable",
        };
        return new Verb("unshare", "Remove a shared volume from one of its two nodes",
            "The volume stays attached to the other node.",
            examples: ["volume unshare vm1 alpha"])
        {
            name, node, force, AdminVerb.Yes,
        }.Changes(async session =>
        {
            string volume = RequestRules.Volume(session.Value(name));
            var request =
                UnshareRequest.Checked(new UnshareRequest(session.Value(node), session.Value(force)));
            if (request.IsForced)
            {
                session.Confirm(
                    $"volume {volume} will be taken from node {request.Node}; its users there get errors",
                    "volume", volume);
            }

            VolumeView? before = await session.BeforeAsync(volume);
            VolumeView view =
                await session.Cluster.CallAsync(VolumeApi.UnshareVolume.For(volume), request, session.Ended);
            return await AnswerAsync(session, before, view);
        });
    }

    private static async Task<int> AnswerAsync(AdminSession session, VolumeView? before, VolumeView after)
    {
        using var wait = new CommandWait(session);
        return session.Answer(
            before?.Sharing?.Since != after.Sharing?.Since,
            await session.SettleAsync(wait, after), AdminJson.Default.VolumeView, Show);
    }

    private static void Show(VolumeView view, Output output) => output.Say(view.Sharing is { } sharing
        ? $"{view.Name} is shared by {Describe(sharing)}" : AdminTables.Attached(view));

    private static string Describe(SharerView sharer) => sharer.Node + " (" +
        string.Join(", ", new[] { sharer.Device, sharer.Nbd, sharer.VhostUser, sharer.Problem }
            .OfType<string>()) + ")";

    private Argument<string> Node(string description)
    {
        var node = new Argument<string>("NODE") { Description = description };
        node.CompletionSources.Add(_ => names.Nodes);
        return node;
    }
}
