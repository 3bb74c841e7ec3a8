#pragma warning disable IDE0005 // The simulator, which compiles this file too, has some of these globally.
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;
using Ublk.Node.Operations;
using Ublk.Uring;

namespace Ublk.Tests.Unit.Operations;

/// <summary>
/// Requests through the life of a volume, and the answers that real nodes and the models of tests/ControlSim
/// must both give. The cluster has three nodes, and no planner runs.
/// </summary>
internal sealed class NodeContract(IClusterNode asker, TimeProvider time)
{
    private const string Name = "db";
    private const long SizeBytes = 16 << 10;

    private static readonly PeerAttachRequest s_plain = new() { Volume = Name };
    private static readonly PeerAttachRequest s_forService = s_plain with { IsForService = true };

    private VolumeRecord Volume => asker.Metadata.State.Volume(Name)!;

    public static async Task CheckAsync(IClusterNode first, TimeProvider time, Func<Task> stopSecond)
    {
        var contract = new NodeContract(first, time);
        await contract.CreateAsync();
        await contract.AttachAsync();
        await contract.ReplaceAsync();
        await stopSecond();
        await contract.LoseQuorumAsync();
    }

    private async Task CreateAsync()
    {
        ReplicaSpecification[] places = [new(1, HexIds.NextText()), new(2, HexIds.NextText())];
        await CommitAsync(_ => new CreateVolume(Name, HexIds.NextText(), SizeBytes, 4096, 2, places));
        await AskAsync(1, NodeRpcs.Attach, s_plain, ExitCode.Busy);
        await AskAsync(3, NodeRpcs.MakeReplica, Making(1, isFirst: true), ExitCode.NotFound);
        foreach (uint node in new uint[] { 1, 2, 2 })
        {
            await AskAsync(node, NodeRpcs.MakeReplica, Making(node, isFirst: true));
        }

        await CommitAsync(now => new ChangeVolume(Name, now.Version) { Standing = VolumeStanding.Ready });
        await AskAsync(2, NodeRpcs.MakeReplica, Making(2, isFirst: false), ExitCode.Busy);
        await ExpectAsync(2, "replica 2 lacks 0 in epoch 0");
        await AskAsync(3, NodeRpcs.MakeSpace, new(new(Volume.Id, 2), 2 * SizeBytes), ExitCode.NotFound);
        await AskAsync(2, NodeRpcs.MakeSpace, new(new(Volume.Id, 2), 60L << 40), ExitCode.Failure);
    }

    private async Task AttachAsync()
    {
        await AskAsync(3, NodeRpcs.Scrub, new(Name), ExitCode.NotFound);
        await AskAsync(3, NodeRpcs.Detach, new(Name, false));
        await AskAsync(1, NodeRpcs.Attach, s_forService);
        await AskAsync(1, NodeRpcs.Attach, s_forService);
        await AskAsync(1, NodeRpcs.Attach, s_plain, ExitCode.Busy);
        await AskAsync(1, NodeRpcs.Attach, s_forService with { Nbd = "" }, ExitCode.Busy);
        await AskAsync(3, NodeRpcs.Attach, s_plain, ExitCode.Busy);
        await AskAsync(1, NodeRpcs.Scrub, new(Name));
        await ExpectAsync(1, "replica 1 lacks 0 in epoch 1; Serving 1 settled leased clean InSync InSync");
        await AskAsync(3, NodeRpcs.Attach, s_plain with { Nbd = "", TakesOver = true });
        await AskAsync(3, NodeRpcs.Detach, new(Name, true) { IsOnlyTemporary = true });
        await AskAsync(3, NodeRpcs.Detach, new(Name, true) { IsOnlyForService = true });
        await ExpectAsync(1, "replica 1 lacks 0 in epoch 17");
        await ExpectAsync(3, "Serving 1 settled leased InSync InSync");
        await AskAsync(3, NodeRpcs.Detach, new(Name, false));
        await ExpectAsync(3, "");
    }

    private async Task ReplaceAsync()
    {
        await CommitAsync(now => new AddReplica(Name, now.Version, new(3, HexIds.NextText())));
        await ExpectAsync(3, "replica 3 FileMissing");
        await AskAsync(3, NodeRpcs.MakeReplica, Making(3, isFirst: false));
        await ExpectAsync(3, "replica 3 lacks 1 in epoch 0");
        await AskAsync(3, NodeRpcs.Attach, s_plain);
        await AskAsync(3, NodeRpcs.Attach, s_plain);
        await ExpectAsync(3, "replica 3 lacks 0 in epoch 33; Serving 1 settled leased InSync InSync InSync");
        var group = new GroupRecord([2, 3], 2);
        await ConfigureAsync(Volume.Configuration with { Number = 2, Next = group });
        await ExpectAsync(3, "replica 3 lacks 0 in epoch 33; Serving 2 settled leased InSync InSync InSync");
        await ConfigureAsync(Volume.Configuration with { Number = 3, Group = group, Next = null });
        var removal = new PeerRemovalRequest(Volume.Id, 1, RemovalCause.Retired);
        await AskAsync(1, PeerRemovalRequest.Rpc, removal, ExitCode.Busy);
        await CommitAsync(now => new DropReplica(Name, now.Version, 1));
        await AskAsync(1, PeerRemovalRequest.Rpc, removal with { Incarnation = HexIds.NextText() });
        await ExpectAsync(1, "orphan");
        await AskAsync(1, PeerRemovalRequest.Rpc, removal);
        await ExpectAsync(1, "");
    }

    private async Task LoseQuorumAsync()
    {
        await AskAsync(2, NodeRpcs.Report, null, ExitCode.TimedOut);
        await ExpectAsync(3, "replica 3 lacks 0 in epoch 33; Serving 3 Closed InSync");
    }

    private PeerReplicaRequest Making(uint replica, bool isFirst) =>
        ClusterAccess.PeerRequestOf(Volume, ClusterAccess.ReplicaIn(Volume, replica), isFirst);

    private Task ConfigureAsync(ConfigurationRecord next) =>
        CommitAsync(now => new Configure(Name, now.Version, next));

    // A change is refused until the writer has confirmed the last one.
    private Task CommitAsync(Func<VolumeRecord, ClusterCommand> command) => UntilAsync(
        "", async () => (await asker.Metadata.ExecuteAsync(command(Volume))).Problem ?? "");

    private async Task AskAsync<TRequest, TResponse>(
        uint node, Rpc<TRequest, TResponse> rpc, TRequest request, ExitCode expected = ExitCode.Success)
    {
        try
        {
            _ = await asker.Rpcs.AskAsync(asker.Metadata.State.Node(node)!, rpc, request, default);
        }
        catch (CommandException refusal) when (refusal.Code == expected)
        {
            return;
        }

        if (expected != ExitCode.Success)
        {
            throw new InvalidOperationException($"node {node} has not refused {request}");
        }
    }

    private Task ExpectAsync(uint node, string expected) => UntilAsync(expected, async () =>
    {
        NodeReport report =
            await asker.Rpcs.AskAsync(asker.Metadata.State.Node(node)!, NodeRpcs.Report, null, default);
        return string.Join("; ", [
            .. report.Replicas.Select(one => $"replica {one.Name.Replica} " +
                (one.IsOpen ? $"lacks {one.MissingRegions} in epoch {one.Epoch}" : $"{one.Fault}")),
            .. report.Attachments.Select(one => $"{one.Stage} {one.Configuration} " +
                (one.IsSettled ? "settled " : "") + (one.LacksLease ? "" : "leased ") +
                (one.Scrub is { IsClean: true } ? "clean " : "") +
                string.Join(' ', one.Places.Select(place => place.Stage))),
            .. report.Orphans.Select(_ => "orphan")]);
    });

    private async Task UntilAsync(string expected, Func<Task<string>> ask)
    {
        string answer = await Polling.AskAsync(ask, now => now != expected, TimeSpan.FromSeconds(60), time);
        if (answer != expected)
        {
            throw new InvalidOperationException($"expected '{expected}', but got '{answer}'");
        }
    }
}
