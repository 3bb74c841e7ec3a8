using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;
using Ublk.Node.Volumes;

namespace Ublk.Node.Operations;

/// <summary>How operations and jobs read the cluster, and send commands and requests. Any thread.</summary>
internal sealed class ClusterAccess(IClusterHost host, TimeProvider time)
{
    private const int MaxUpdateAttempts = 20;
    private const int MaxAttachAttempts = 10;

    private static readonly TimeSpan s_attachPause = TimeSpan.FromMilliseconds(200);

    private readonly NodeReportQuery _rpcs = new(host.Settings.StatusTimeout, time);

    public TimeSpan StatusTimeout => host.Settings.StatusTimeout;

    public IClusterHost Host => host;

    public IClusterNode Node => host.Node;

    /// <inheritdoc cref="IClusterHost.Required"/>
    public RunningNode Running => host.Required;

    public INodeMetadata Metadata => Node.Metadata;

    public TimeProvider Time => time;

    public ILogger Log { get; } = host.Context.Logs.CreateLogger("qublk");

    /// <inheritdoc cref="VolumeLog.Tell"/>
    public void Tell(string volume, EventKind kind, string text) =>
        Log.Tell(host.Context.Events, volume, kind, text);

    public Task ReportDamageAsync(
        VolumeRecord volume, IEnumerable<DamageRecord> found, IEnumerable<DamageRecord> cleared) =>
        Metadata.ReportDamageAsync(Log, volume, found, cleared);

    /// <summary>
    /// Asks all nodes, for a display that is refreshed: it hardly waits for one that is known as silent.
    /// The answer is null if a node does not give it within the limit, or does not know the question.
    /// </summary>
    public Task<(NodeRecord Node, TResponse? Answer)[]> AskAllAsync<TRequest, TResponse>(
        Rpc<TRequest, TResponse> rpc, TRequest request, TimeSpan limit, CancellationToken cancellationToken)
        where TResponse : class => Task.WhenAll(
        Metadata.State.Nodes.Where(node => node.Standing != NodeStanding.Removed).Select(async node =>
        {
            try
            {
                TimeSpan wait = _rpcs.IsSilent(node) ? NodeReportQuery.SilentLimit : limit;

                // The request continues after the wait, so that its connection is ready for the next one.
                return (node, await Node.Rpcs.AskAsync(node, rpc, request, CancellationToken.None)
                    .WaitAsync(wait, time, cancellationToken));
            }
            catch (Exception silent) when (silent is TimeoutException or CommandException)
            {
                return (node, (TResponse?)null);
            }
        }));

    /// <summary>Uses the local copy, so it works even while the metadata has no majority.</summary>
    public Task<ObservedCluster> LookAsync(CancellationToken cancellationToken) =>
        ObserveAsync(Metadata.State, Metadata.Leader, _ => true, QueryTimeout.Short, cancellationToken);

    /// <summary>Like LookAsync, but asks only the attached node, so that it waits for no other.</summary>
    public Task<ObservedCluster> LookAtAsync(string volume)
    {
        ClusterState state = Metadata.State;
        uint? holder = state.Volume(volume)?.Attachment?.Node;
        return ObserveAsync(state, Metadata.Leader, node => node.Id == holder, QueryTimeout.Short, default);
    }

    /// <summary>Also returns the metadata leader; null if there is none or it does not answer.</summary>
    public async Task<(ClusterState State, string? Leader)> NewestAsync(CancellationToken cancellationToken)
    {
        using var limit = new CancellationTokenSource(NodeReportQuery.LongLimit, time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, limit.Token);
        try
        {
            return Metadata.Leader is null ? (Metadata.State, null)
                : (await Metadata.ReadAsync(both.Token), Metadata.Leader);
        }
        catch (Exception silent) when (silent is MetadataException or OperationCanceledException &&
            !cancellationToken.IsCancellationRequested)
        {
            return (Metadata.State, null);
        }
    }

    /// <summary>Includes every metadata change that has been acknowledged.</summary>
    public async Task<ObservedCluster> ReadAsync(
        CancellationToken cancellationToken, QueryTimeout timeout = QueryTimeout.Long) =>
        await ObserveAsync(
            await Metadata.ReadAsync(cancellationToken), Metadata.Leader, _ => true,
            timeout, cancellationToken);

    public async Task<ObservedCluster> ObserveAsync(
        ClusterState state, string? leader, Func<NodeRecord, bool> isAsked, QueryTimeout timeout,
        CancellationToken cancellationToken, ReportScope? only = null)
    {
        NodeReports answers = await _rpcs.AskAsync(
            Node.Rpcs,
            state.Nodes.Where(node => node.Standing != NodeStanding.Removed && isAsked(node)),
            timeout, cancellationToken, only);
        return new ObservedCluster(
            new ClusterKnowledge(state, Metadata.Voters, leader, Node.Identity.Name, time.GetUtcNow())
            {
                Addresses = Node.Addresses,
            },
            answers);
    }

    public async Task<VolumeRecord> ReadVolumeAsync(
        string volume, CancellationToken cancellationToken = default) =>
        VolumeIn(await Metadata.ReadAsync(cancellationToken), volume);

    public async Task<CommandAnswer> ExecuteAsync(
        ClusterCommand command, CancellationToken cancellationToken)
    {
        CommandAnswer answer = await Metadata.ExecuteAsync(command, cancellationToken);
        return answer.Status == CommandStatus.Done ? answer : throw AttachmentRules.Refusal(answer);
    }

    /// <summary>
    /// Runs a command that is based on a record. The cluster changes records by itself, for example in a
    /// failover, so after a conflict the command is built again from the newest state.
    /// </summary>
    /// <param name="decide">Returns the command; null if nothing is left to do.</param>
    public async Task UpdateAsync(
        Func<ClusterState, Task<ClusterCommand?>> decide, CancellationToken cancellationToken)
    {
        for (int attempt = 1; ; attempt++)
        {
            ClusterState state = await Metadata.ReadAsync(cancellationToken);
            if (await decide(state) is not { } command)
            {
                return;
            }

            CommandAnswer answer = await Metadata.ExecuteAsync(command, cancellationToken);
            if (answer.Status == CommandStatus.Done)
            {
                return;
            }

            if (answer.Status != CommandStatus.Conflict || attempt == MaxUpdateAttempts)
            {
                throw AttachmentRules.Refusal(answer);
            }
        }
    }

    /// <summary>Like UpdateAsync, for one volume: never for a later one that has the same name.</summary>
    public Task UpdateVolumeAsync(
        VolumeRecord volume, Func<VolumeRecord, ClusterCommand?> decide,
        CancellationToken cancellationToken) => UpdateAsync(
        state => Task.FromResult(decide(NewestOf(volume, state))?.For(volume.Id)), cancellationToken);

    /// <summary>Like UpdateAsync, for one node.</summary>
    public Task UpdateNodeAsync(
        string node, Func<NodeRecord, ClusterCommand?> decide, CancellationToken cancellationToken) =>
        UpdateAsync(state => Task.FromResult(decide(NodeIn(state, node))), cancellationToken);

    public static VolumeRecord NewestOf(VolumeRecord volume, ClusterState state) =>
        state.Volume(volume.Name) is { } now && now.Id == volume.Id ? now
        : throw new CommandException(
            ExitCode.NotFound, $"volume {volume.Name} was deleted meanwhile, or renamed");

    /// <inheritdoc cref="IRpcClient.AskAsync"/>
    public Task<TResponse> AskAsync<TRequest, TResponse>(
        uint node, Rpc<TRequest, TResponse> rpc, TRequest request, CancellationToken cancellationToken) =>
        Node.Rpcs.AskAsync(MemberOf(node), rpc, request, cancellationToken);

    /// <summary>Asks a node to delete a replica's files. Returns why they stay, or null.</summary>
    public async Task<string?> RemoveFilesAsync(
        uint node, PeerRemovalRequest request, CancellationToken cancellationToken) =>
        (await AskAsync(node, PeerRemovalRequest.Rpc, request, cancellationToken)).ReasonToKeep;

    public static VolumeRecord VolumeIn(ClusterState state, string volume) => state.Volume(volume) ??
        throw new CommandException(ExitCode.NotFound,
            $"there is no volume {volume}", "see 'qublk volume list'");

    public static NodeRecord NodeIn(ClusterState state, string node) => state.Nodes.FirstOrDefault(
        one => one.Name == node && one.Standing != NodeStanding.Removed) ??
        throw new CommandException(ExitCode.NotFound, $"there is no node {node}", "see 'qublk node list'");

    /// <summary>Refuses, on a witness, work that the asked node does itself.</summary>
    /// <param name="why">What a witness does not do.</param>
    public void RequireDataNode(string why)
    {
        if (Metadata.State.Node(Node.Identity.Node) is { IsWitness: true } own)
        {
            throw new CommandException(
                ExitCode.Usage, $"node {own.Name} is a witness: {why}", "run the command on a data node");
        }
    }

    /// <summary>A node that is to get a replica or a volume.</summary>
    public static NodeRecord DataNodeIn(ClusterState state, string node) =>
        NodeIn(state, node) is var found && WitnessRules.ProblemOf(state, found) is { } problem
            ? throw new CommandException(ExitCode.Usage, problem) : found;

    public static PeerReplicaRequest PeerRequestOf(
        VolumeRecord volume, ReplicaRecord replica, bool isFirst) =>
        new()
    {
        Name = new ReplicaName(volume.Id, replica.Id),
        Incarnation = replica.Incarnation,
        SizeBytes = volume.Configuration.SizeBytes,
        BlockBytes = volume.BlockBytes,
        HasChecksums = volume.WasCreatedWithChecksums,
        MayUpgrade = volume.IsConverted is null ? null : true,
        IsFirst = isFirst,
    };

    public static ReplicaRecord ReplicaIn(VolumeRecord volume, uint replica) =>
        volume.Replicas.FirstOrDefault(one => one.Id == replica) ?? throw new CommandException(
            ExitCode.NotFound,
            $"volume {volume.Name} has no replica {replica}", $"see 'qublk volume show {volume.Name}'");

    public async Task DetachAsync(
        string volume, AttachmentRecord attachment, bool isForced, CancellationToken cancellationToken)
    {
        AttachmentRules.RequireNoService(Metadata.State.Volume(volume));

        // The attached node refuses this too, but it may be down, or not know of the sharing yet.
        if (!isForced && Metadata.State.Volume(volume) is { } record &&
            SharingRules.ObstacleOf(Metadata.State, record) is { } shared)
        {
            throw new CommandException(ExitCode.Busy, shared);
        }

        try
        {
            var request =
                new PeerDetachRequest(volume, isForced) { IsOnlyTemporary = attachment.IsTemporary };
            await AskAsync(attachment.Node, NodeRpcs.Detach, request, cancellationToken);
        }
        catch (CommandException silent) when (silent.Code == ExitCode.TimedOut)
        {
            if (!isForced)
            {
                NodeRecord? other = Metadata.State.Nodes.OrderBy(node => node.Id != Node.Identity.Node)
                    .FirstOrDefault(node => node.Id != attachment.Node &&
                        node is { IsWitness: false, Standing: NodeStanding.Active });
                throw other is null ? silent : new CommandException(ExitCode.TimedOut,
                    silent.Message,
                    "if that node is down, take the volume over: " +
                    OperatorCommand.TakeOver(volume, other.Name).Line);
            }
        }

        // If the node has lost the volume or does not answer, update the metadata on its behalf.
        if (StillAttached() is { Attachment: { } now, Id: var id })
        {
            CommandAnswer answer =
                await Metadata.ExecuteAsync(new DetachVolume(volume, now.Epoch).For(id), cancellationToken);

            // Before the answer, this node may not have known of the detach, nor of an attach after it.
            if (answer.Status != CommandStatus.Done && StillAttached() is not null)
            {
                throw AttachmentRules.Refusal(answer);
            }
        }

        VolumeRecord? StillAttached() => Metadata.State.Volume(volume) is { Attachment: { } last } found &&
            last.Nonce == attachment.Nonce && last.IsTemporary == attachment.IsTemporary ? found : null;
    }

    /// <summary>Detaches a volume and attaches it to another node; or, if that fails, to the same.</summary>
    public async Task MoveAsync(
        string volume, AttachmentRecord from, NodeRecord to, CancellationToken cancellationToken)
    {
        if (await TryMoveAsync(volume, from, to, cancellationToken) is { } failure)
        {
            throw failure;
        }
    }

    /// <summary>Like MoveAsync, but returns a failure that is due to the new host.</summary>
    public async Task<CommandException?> TryMoveAsync(
        string volume, AttachmentRecord from, NodeRecord to, CancellationToken cancellationToken)
    {
        AttachmentRules.RequireNoService(Metadata.State.Volume(volume));

        // A drill's own clients do not leave for a move: their failed requests are part of its proof.
        bool isForced = DrillVolume.Is(Metadata.State.Volume(volume));
        var request = PeerAttachRequest.As(volume, from);
        if (from.Nvme is not null)
        {
            await NvmeOperations.MoveAsync(this, request, to, cancellationToken);
            return null;
        }

        try
        {
            await DetachAsync(volume, from, isForced, cancellationToken);
        }
        catch (Exception inUse) when (
            ExitCodes.Of(inUse) == ExitCode.Busy && Metadata.State.Volume(volume)?.Sharing is null)
        {
            // The node's own advice is for a detach, and names an option that a move does not have.
            string problem = inUse is CommandException refusal ? refusal.Problem : inUse.Message;
            throw new CommandException(ExitCode.Busy,
                $"volume {volume} stays on node {Metadata.State.Node(from.Node)?.Name}: {problem}",
                "unmount it or stop its users, then repeat the command");
        }

        try
        {
            _ = await AskAsync(to.Id, NodeRpcs.Attach, PeerRequestFor(volume, from, to), cancellationToken);
            return null;
        }
        catch (CommandException failure)
        {
            _ = await AskAsync(from.Node, NodeRpcs.Attach, request, CancellationToken.None);
            return new CommandException(failure.Code,
                $"volume {volume} was not moved, because node {to.Name} could not attach it: " +
                failure.Message);
        }
    }

    /// <summary>Ends a volume's temporary attachment. That of a filling is ended by its service.</summary>
    public async Task ReleaseAsync(string volume, CancellationToken cancellationToken)
    {
        ClusterState state = await Metadata.ReadAsync(cancellationToken);
        if (state.Volume(volume) is { Attachment: { IsTemporary: true } attachment } record &&
            record is { Filling: null } or { Restore: not null })
        {
            await DetachAsync(volume, attachment, isForced: true, cancellationToken);
        }
    }

    /// <summary>
    /// Attaches a volume for an operator. A job or a snapshot that has attached it for itself, even just
    /// now, continues with the new writer.
    /// </summary>
    public async Task<AttachmentReport> AttachAsync(
        NodeRecord node, PeerAttachRequest request, CancellationToken cancellationToken)
    {
        for (int attempt = 1; ; attempt++)
        {
            bool wasTemporary = Metadata.State.Volume(request.Volume)?.Attachment is { IsTemporary: true };
            try
            {
                await ReleaseAsync(request.Volume, cancellationToken);
                return await AskAsync(node.Id, NodeRpcs.Attach, request, cancellationToken);
            }
            catch (CommandException busy) when (busy.Code == ExitCode.Busy && attempt < MaxAttachAttempts)
            {
                VolumeRecord now = await ReadVolumeAsync(request.Volume, cancellationToken);
                if (!(now.Attachment?.IsTemporary ?? wasTemporary))
                {
                    throw;
                }

                await Task.Delay(s_attachPause, time, cancellationToken);
            }
        }
    }

    /// <summary>The request for the same frontends on another node.</summary>
    public PeerAttachRequest PeerRequestFor(string volume, AttachmentRecord from, NodeRecord to)
    {
        NodeRecord? old = Metadata.State.Node(from.Node) is { } node ? Node.Addresses.Current(node) : null;
        string? Moved(string? nbd) => HostChoice.NbdOn(nbd, old, Node.Addresses.Current(to));
        return PeerAttachRequest.As(volume, from) with
        {
            Nbd = Moved(from.Nbd),
            SecureNbd = from.SecureNbd is { } secure ? secure with { Address = Moved(secure.Address)! }
                : null,
        };
    }

    private NodeRecord MemberOf(uint node) => Metadata.State.Node(node) ??
        throw new CommandException(ExitCode.NotFound, $"there is no node {node} any more");
}
