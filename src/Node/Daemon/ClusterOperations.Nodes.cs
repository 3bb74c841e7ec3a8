using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Identity;
using Ublk.Node.Metadata;
using Ublk.Replication.Runtime;
using Ublk.Wire.Ids;

namespace Ublk.Node.Daemon;

/// <content>Nodes and join tokens.</content>
internal sealed partial class ClusterOperations
{
    /// <inheritdoc/>
    public async Task<NodeView> BeginNodeAsync(NodeRequest request, CancellationToken cancellationToken)
    {
        await host.BeginAsync(request, cancellationToken).ConfigureAwait(false);
        ClusterSnapshot snapshot = await LookAsync(cancellationToken).ConfigureAwait(false);
        return snapshot.ViewOf(snapshot.State.Node(Node.Identity.Node)!);
    }

    /// <inheritdoc/>
    public async Task<IReadOnlyList<NodeView>> NodesAsync(CancellationToken cancellationToken) =>
        (await LookAsync(cancellationToken).ConfigureAwait(false)).Nodes;

    /// <inheritdoc/>
    public async Task<NodeView> NodeAsync(string node, CancellationToken cancellationToken)
    {
        ClusterSnapshot snapshot = await LookAsync(cancellationToken).ConfigureAwait(false);
        return snapshot.ViewOf(NodeIn(snapshot.State, node));
    }

    /// <inheritdoc/>
    public async Task<NodeView> ChangeNodeAsync(
        string node, NodeChange change, CancellationToken cancellationToken)
    {
        NodeRecord record = NodeIn(
            await Metadata.ReadAsync(cancellationToken).ConfigureAwait(false), node);
        _ = await ExecuteAsync(
            new ChangeNode(record.Id, record.Version) { Domain = change.Domain }, cancellationToken)
            .ConfigureAwait(false);
        return await NodeAsync(node, cancellationToken).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public async Task<NodeView> CordonAsync(
        string node, bool isCordoned, CancellationToken cancellationToken)
    {
        await StandAsync(
            node, isCordoned ? NodeStanding.Cordoned : NodeStanding.Active, cancellationToken)
            .ConfigureAwait(false);
        return await NodeAsync(node, cancellationToken).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public async Task<JobView> DrainAsync(string node, CancellationToken cancellationToken)
    {
        await StandAsync(node, NodeStanding.Draining, cancellationToken).ConfigureAwait(false);
        return _jobs.Start(node, $"drain of node {node}", job => DrainAsync(node, job));
    }

    /// <inheritdoc/>
    public async Task<NodeView> RemoveNodeAsync(string node, CancellationToken cancellationToken)
    {
        ClusterSnapshot snapshot = await ReadAsync(cancellationToken).ConfigureAwait(false);
        NodeRecord record = NodeIn(snapshot.State, node);
        if (record.Id == Node.Identity.Node)
        {
            throw new CommandException(ExitCode.Busy,
                $"node {node} cannot remove itself; run the command on another node");
        }

        NodeView view = snapshot.ViewOf(record);
        await StandAsync(node, NodeStanding.Removed, cancellationToken).ConfigureAwait(false);
        events.Add("node-removed", node, $"node {node} was removed from the cluster");
        return view with { Standing = NodeStanding.Removed };
    }

    /// <inheritdoc/>
    public async Task<NodeView> RotateAsync(string node, CancellationToken cancellationToken)
    {
        ClusterState state = await Metadata.ReadAsync(cancellationToken).ConfigureAwait(false);
        NodeRecord record = NodeIn(state, node);
        INodeAgent agent = Node.Agents.Of(record);
        RenewAnswer made = await agent.RenewAsync(new RenewOrder(null), cancellationToken)
            .ConfigureAwait(false);
        string key = ClusterAuthority.HashOfRequest(made.Request!);

        // An earlier rotation may have stopped at any step: the key that the node presents must stay valid.
        string shown = record.Keys.FirstOrDefault(known => known == made.Shown) ?? record.Keys[0];
        _ = await ExecuteAsync(
            new ChangeNode(record.Id, record.Version) { Keys = [shown, key] }, cancellationToken)
            .ConfigureAwait(false);
        string certificate = await Node.Certifier.CertifyAsync(
            new CertifyOrder(record.Id, made.Request!), cancellationToken).ConfigureAwait(false);
        _ = await agent.RenewAsync(new RenewOrder(certificate), cancellationToken).ConfigureAwait(false);
        record = NodeIn(Metadata.State, node);
        _ = await ExecuteAsync(
            new ChangeNode(record.Id, record.Version) { Keys = [key] }, cancellationToken)
            .ConfigureAwait(false);
        events.Add("key-rotated", node, $"node {node} has a new key; the old one is refused");
        return await NodeAsync(node, cancellationToken).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public async Task<TokenView> CreateTokenAsync(
        TokenRequest request, CancellationToken cancellationToken)
    {
        ClusterState state = await Metadata.ReadAsync(cancellationToken).ConfigureAwait(false);
        // Voters can admit a node; other nodes refer it to them.
        IEnumerable<string> addresses = Node.Metadata.Voters
            .Concat(state.Nodes.Where(node => node.Standing != NodeStanding.Removed)
                .Select(node => node.Address))
            .Distinct(StringComparer.Ordinal);
        DateTimeOffset expires = time.GetUtcNow() + TimeSpan.FromSeconds(request.TtlSeconds);
        var token = JoinToken.Create(
            new ClusterId(HexIds.Parse(state.Cluster)),
            AuthorityLine.KeyForTokens(state.Authority!.CertificatePem, expires), [.. addresses]);
        _ = await ExecuteAsync(
            new AddToken(new TokenRecord(
                token.Id, token.SecretHash, expires.ToUnixTimeMilliseconds(), request.Uses)),
            cancellationToken).ConfigureAwait(false);
        return new TokenView(token.Id, expires, request.Uses, token.ToString());
    }

    /// <inheritdoc/>
    public async Task<IReadOnlyList<TokenView>> TokensAsync(CancellationToken cancellationToken) =>
        [.. (await Metadata.ReadAsync(cancellationToken).ConfigureAwait(false)).Tokens.Select(
            token => new TokenView(
                token.Id, DateTimeOffset.FromUnixTimeMilliseconds(token.ExpiresAtMs), token.UsesLeft))];

    /// <inheritdoc/>
    public Task RevokeTokenAsync(string token, CancellationToken cancellationToken) =>
        ExecuteAsync(new RevokeToken(token), cancellationToken);

    private async Task StandAsync(string node, NodeStanding standing, CancellationToken cancellationToken)
    {
        ClusterState state = await Metadata.ReadAsync(cancellationToken).ConfigureAwait(false);
        NodeRecord record = NodeIn(state, node);
        if (record.Standing != standing)
        {
            _ = await ExecuteAsync(
                new ChangeNode(record.Id, record.Version) { Standing = standing }, cancellationToken)
                .ConfigureAwait(false);
        }
    }

    // Move attachments first: on the new node they may be able to read from a local replica.
    private async Task DrainAsync(string node, JobProgress job)
    {
        ClusterState state = await Metadata.ReadAsync().ConfigureAwait(false);
        uint id = NodeIn(state, node).Id;
        foreach (VolumeRecord volume in state.Volumes.Where(volume => volume.Attachment?.Node == id))
        {
            job.Say($"moving volume {volume.Name} to another node");
            NodeRecord to = await NextHolderAsync(volume, id).ConfigureAwait(false);
            _ = await MoveAsync(volume.Name, new MoveRequest(to.Name), CancellationToken.None)
                .ConfigureAwait(false);
        }

        await ReplaceAllAsync(
            [.. state.Volumes.SelectMany(volume => volume.Replicas.Where(replica => replica.Node == id)
                .Select(replica => (volume.Name, replica.Id, (string?)null)))], job).ConfigureAwait(false);
        job.Say($"node {node} is drained; remove it: qublk node remove {node}");
    }

    // Prefers a reachable node with a replica in sync; otherwise any reachable node.
    private async Task<NodeRecord> NextHolderAsync(VolumeRecord volume, uint leaving)
    {
        ClusterSnapshot snapshot = await ReadAsync(CancellationToken.None).ConfigureAwait(false);
        bool MayHave(uint node) => node != leaving && snapshot.ReportOf(node) is not null &&
            snapshot.State.Node(node)?.Standing == NodeStanding.Active;
        AttachmentReport? attachment = snapshot.AttachmentOf(volume);
        ReplicaRecord? best = volume.Replicas.FirstOrDefault(replica => MayHave(replica.Node) &&
            attachment?.Places.Any(place => place.Place == replica.Place &&
                place.Stage == ReplicaStage.InSync) == true)
            ?? volume.Replicas.FirstOrDefault(replica => MayHave(replica.Node));
        uint? node = best?.Node ?? snapshot.State.Nodes.FirstOrDefault(one => MayHave(one.Id))?.Id;
        return node is { } id ? snapshot.State.Node(id)! : throw new CommandException(ExitCode.Failure,
            $"no other node can take volume {volume.Name}: no active node is reachable");
    }
}
