using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Explain;
using Ublk.Node.Metadata;
using Ublk.Node.Volumes;

namespace Ublk.Node.Daemon;

/// <summary>
/// Runs an operator's requests on the node that receives them, each as a few metadata commands and requests
/// to nodes. Repeating an interrupted operation resumes or undoes it.
/// </summary>
/// <param name="host">This node.</param>
/// <param name="events">This node's event log.</param>
/// <param name="time">Clock.</param>
internal sealed partial class ClusterOperations(NodeLifecycle host, RecentEvents events, TimeProvider time)
    : IClusterOperations
{
    private readonly JobRegistry _jobs = new(events, time);
    private readonly NodeQuestions _questions = new(time);

    private RunningNode Node => host.Required;

    private ClusterMetadata Metadata => Node.Metadata;

    /// <inheritdoc/>
    public async Task<ClusterView> StatusAsync(CancellationToken cancellationToken)
    {
        if (host.Runtime is not { } runtime)
        {
            return new ClusterView
            {
                Version = ProgramVersion.Text, Nodes = [], Volumes = [], Jobs = _jobs.All,
            };
        }

        ClusterSnapshot snapshot = await LookAsync(cancellationToken).ConfigureAwait(false);
        return new ClusterView
        {
            Cluster = snapshot.State.Cluster,
            Node = runtime.Identity.Name,
            Version = ProgramVersion.Text,
            Revision = snapshot.State.Revision,
            Leader = snapshot.Leader,
            Overcommit = snapshot.State.Overcommit,
            Nodes = snapshot.Nodes,
            Volumes = [.. snapshot.State.Volumes.Select(snapshot.ViewOf)],
            Jobs = _jobs.All,
        };
    }

    /// <inheritdoc/>
    public async Task<ClusterView> ChangeClusterAsync(
        ClusterChange change, CancellationToken cancellationToken)
    {
        ClusterState state = await Metadata.ReadAsync(cancellationToken).ConfigureAwait(false);
        await NeedLevelAsync(state, ClusterRules.SettingsLevel, cancellationToken).ConfigureAwait(false);
        _ = await ExecuteAsync(new ChangeCluster(change.Overcommit), cancellationToken).ConfigureAwait(false);
        return await StatusAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public Task<JobView> JobAsync(ulong job, ulong version, CancellationToken cancellationToken) =>
        _jobs.WaitAsync(job, version, cancellationToken);

    /// <inheritdoc/>
    public IAsyncEnumerable<EventView> EventsAsync(ulong? after, CancellationToken cancellationToken) =>
        events.ReadAsync(after, cancellationToken);

    /// <inheritdoc/>
    public async Task<Explanation> ExplainAsync(string volume, CancellationToken cancellationToken)
    {
        // Correct advice needs the latest metadata, and a wait long enough to tell slow nodes from dead ones.
        (ClusterState state, string? leader) = await NewestAsync(cancellationToken).ConfigureAwait(false);
        ClusterSnapshot snapshot = await SnapshotAsync(
            state, leader, _ => true, Patience.Long, cancellationToken).ConfigureAwait(false);
        VolumeRecord record = VolumeIn(snapshot.State, volume);
        VolumeView view = snapshot.ViewOf(record);
        return new Explanation(view, VolumeExplainer.Explain(snapshot.FactsOf(record, view)));
    }

    // Uses the local copy, so it works even while the metadata has no majority.
    private Task<ClusterSnapshot> LookAsync(CancellationToken cancellationToken) =>
        SnapshotAsync(Metadata.State, Metadata.Leader, _ => true, Patience.Short, cancellationToken);

    // Like LookAsync, but queries only the attached node and the given replica's node, so that polling does
    // not wait for unrelated nodes.
    private Task<ClusterSnapshot> LookAtAsync(string volume, ReplicaRecord? replica = null)
    {
        ClusterState state = Metadata.State;
        uint? holder = state.Volume(volume)?.Attachment?.Node;
        return SnapshotAsync(
            state, Metadata.Leader, node => node.Id == holder || node.Id == replica?.Node, Patience.Short,
            CancellationToken.None);
    }

    // Also returns the metadata leader; null if there is none or it does not answer.
    private async Task<(ClusterState State, string? Leader)> NewestAsync(CancellationToken cancellationToken)
    {
        using var limit = new CancellationTokenSource(NodeQuestions.LongLimit, time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, limit.Token);
        try
        {
            return Metadata.Leader is null ? (Metadata.State, null)
                : (await Metadata.ReadAsync(both.Token).ConfigureAwait(false), Metadata.Leader);
        }
        catch (Exception silent) when (silent is MetadataException or OperationCanceledException &&
            !cancellationToken.IsCancellationRequested)
        {
            return (Metadata.State, null);
        }
    }

    // Includes every metadata change that has been acknowledged.
    private async Task<ClusterSnapshot> ReadAsync(
        CancellationToken cancellationToken, Patience patience = Patience.Long) =>
        await SnapshotAsync(
            await Metadata.ReadAsync(cancellationToken).ConfigureAwait(false), Metadata.Leader, _ => true,
            patience, cancellationToken).ConfigureAwait(false);

    private async Task<ClusterSnapshot> SnapshotAsync(
        ClusterState state, string? leader, Func<NodeRecord, bool> isAsked, Patience patience,
        CancellationToken cancellationToken)
    {
        NodeAnswers answers = await _questions.AskAsync(
            Node.Agents,
            state.Nodes.Where(node => node.Standing != NodeStanding.Removed && isAsked(node)),
            patience, cancellationToken).ConfigureAwait(false);
        return new ClusterSnapshot(
            new ClusterKnowledge(state, Metadata.Voters, leader, Node.Identity.Name, time.GetUtcNow()),
            answers);
    }

    private async Task<VolumeRecord> ReadVolumeAsync(
        string volume, CancellationToken cancellationToken = default) =>
        VolumeIn(await Metadata.ReadAsync(cancellationToken).ConfigureAwait(false), volume);

    private async Task<CommandAnswer> ExecuteAsync(
        ClusterCommand command, CancellationToken cancellationToken)
    {
        CommandAnswer answer = await Metadata.ExecuteAsync(command, cancellationToken).ConfigureAwait(false);
        return answer.Status == CommandStatus.Done ? answer : throw AttachmentRules.Refusal(answer);
    }

    private INodeAgent AgentOf(uint node) => Node.Agents.Of(
        Metadata.State.Node(node) ??
        throw new CommandException(ExitCode.NotFound, $"there is no node {node} any more"));

    private static VolumeRecord VolumeIn(ClusterState state, string volume) => state.Volume(volume) ??
        throw new CommandException(ExitCode.NotFound,
            $"there is no volume {volume}; see 'qublk volume list'");

    private static NodeRecord NodeIn(ClusterState state, string node) => state.Nodes.FirstOrDefault(
        one => one.Name == node && one.Standing != NodeStanding.Removed) ??
        throw new CommandException(ExitCode.NotFound, $"there is no node {node}; see 'qublk node list'");

    private async Task NeedLevelAsync(ClusterState state, int level, CancellationToken cancellationToken)
    {
        if (state.Level < level &&
            await Node.Levels.ProblemOfAsync(level, cancellationToken).ConfigureAwait(false) is { } problem)
        {
            throw new CommandException(ExitCode.Busy, $"nothing was changed: {problem}");
        }
    }
}
