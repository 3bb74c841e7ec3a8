using System.Collections.Concurrent;
using System.Net;
using Microsoft.Extensions.Logging.Abstractions;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Ublk.Tests.Unit.Metadata.Raft;
using Ublk.Tests.Unit.Replication.Crash;
using Xunit;
using static Ublk.Tests.Unit.Metadata.ClusterWorld;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>Nodes of a cluster in this process, with real files and, where they vote, a real log.</summary>
internal sealed class MetadataTestCluster : IAsyncDisposable
{
    private readonly string _root = CrashFiles.NewDirectory();
    private readonly List<TestNode> _nodes = [];

    private MetadataTestCluster()
    {
    }

    /// <summary>All nodes ever created, in the order of their numbers.</summary>
    public IReadOnlyList<TestNode> Nodes => _nodes;

    /// <summary>The running nodes.</summary>
    public TestNode[] Running => [.. _nodes.Where(node => node.IsRunning)];

    /// <summary>The first node, which has no cluster yet.</summary>
    public TestNode First => _nodes[0];

    /// <summary>A cluster of running nodes, with the proper number of voters.</summary>
    /// <param name="isOld">Whether its commands pass no gate so far, so that it has level 0.</param>
    public static async Task<MetadataTestCluster> OfAsync(int nodes, bool isOld = false)
    {
        var cluster = new MetadataTestCluster();
        TestNode first = cluster.NewNode();
        await first.StartAsync(isFirst: true);
        await Wait.UntilAsync(() => first.Metadata.IsLeader, "the first node does not lead");
        Task<CommandAnswer> DoAsync(TestNode node, ClusterCommand command) =>
            isOld ? first.Metadata.ProposeHereAsync(command.Encode()) : node.DoneAsync(command);

        await DoAsync(first, new MakeCluster(Id(0xc1), Authority, first.Specification));
        await DoAsync(first, new AddToken(new TokenRecord("t", Hash("secret"), long.MaxValue, 100)));
        for (int i = 1; i < nodes; i++)
        {
            TestNode node = cluster.NewNode();
            await node.StartAsync();
            await DoAsync(node, new AdmitNode("t", Hash("secret"), 1, node.Specification));
        }

        int voters = nodes < 3 ? 1 : 3;
        await Wait.UntilAsync(
            () => cluster.Nodes.All(node => node.Metadata.Voters.Count == voters) &&
                cluster.Nodes.Count(node => node.Metadata.IsVoter) == voters,
            $"not {voters} voters");
        return cluster;
    }

    /// <summary>A new node, with the next number.</summary>
    public TestNode NewNode()
    {
        var node = new TestNode(this, _root, _nodes.Count + 1);
        _nodes.Add(node);
        return node;
    }

    /// <summary>One more node joins.</summary>
    public async Task<TestNode> JoinAsync()
    {
        TestNode node = NewNode();
        await node.StartAsync();
        await node.DoneAsync(new AdmitNode("t", Hash("secret"), 1, node.Specification));
        return node;
    }

    /// <summary>The node that leads.</summary>
    public async Task<TestNode> LeaderAsync()
    {
        while (true)
        {
            await Wait.UntilAsync(
                () => Running.Any(node => node.Metadata.IsLeader), "nobody leads");
            if (Array.Find(Running, node => node.Metadata.IsLeader) is { } leader)
            {
                return leader;
            }
        }
    }

    /// <summary>Waits until all running nodes have the same state.</summary>
    public async Task<ClusterState> SettledAsync()
    {
        await Wait.UntilAsync(
            () => Running.Select(node => node.Metadata.State.Revision).Distinct().Count() == 1,
            "the states are not the same");
        return Running[0].Metadata.State;
    }

    public async ValueTask DisposeAsync()
    {
        foreach (TestNode node in Running)
        {
            await node.StopAsync();
        }

        Directory.Delete(_root, recursive: true);
    }
}

/// <summary>One node, running or not.</summary>
internal sealed class TestNode : IMetadataPeers
{
    private static readonly TimeSpan s_longPoll = TimeSpan.FromSeconds(1);

    private readonly MetadataTestCluster _cluster;
    private readonly int _number;
    private ClusterMetadata? _metadata;
    private VoterReconciler? _keeper;

    public TestNode(MetadataTestCluster cluster, string root, int number)
    {
        _cluster = cluster;
        _number = number;
        IPEndPoint log = RaftTestCluster.FreeEndPoint();
        Address = $"{log.Address}:{log.Port - 2}";
        Root = Path.Combine(root, $"{number}");
    }

    public string Address { get; }

    public string Root { get; }

    public string LogPath => Path.Combine(Root, "raft");

    public NodeSpecification Specification => new($"n{_number}", Address, "", Hash($"{_number}"));

    public bool IsRunning => _metadata is not null;

    public ClusterMetadata Metadata => _metadata ?? throw new InvalidOperationException("it is stopped");

    /// <summary>Whether the others count it as silent for too long.</summary>
    public bool IsAbsent { get; set; }

    /// <summary>Whether it is cut off from the other nodes, except for log traffic.</summary>
    public bool IsCutOff { get; set; }

    /// <summary>The address of a node that never answers this one, except in the log.</summary>
    public string? Unanswered { get; set; }

    /// <summary>Completes when a request of this node hangs.</summary>
    public TaskCompletionSource Hung { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>How many replies to proposals to this node are lost.</summary>
    public int AnswersToLose { get; set; }

    /// <summary>Called before this node is invited.</summary>
    public Func<Task>? Invited { get; set; }

    /// <summary>Sees each reply to a watch of this node, and may replace it.</summary>
    public Func<ViewReply, ViewReply> OnReply { get; set; } = reply => reply;

    /// <summary>The requests that this node has received.</summary>
    public ConcurrentQueue<string> Asked { get; } = new();

    public async Task StartAsync(bool isFirst = false, bool hasKeeper = true, int limitSeconds = 60)
    {
        _metadata = await ClusterMetadata.StartAsync(
            new ClusterMetadataOptions
            {
                Directory = Root,
                Address = Address,
                IsFirst = isFirst,
                KnownAddresses = [_cluster.First.Address],
                RetryLimit = TimeSpan.FromSeconds(limitSeconds),
            },
            this);
        _keeper = hasKeeper
            ? VoterReconciler.Start(
                _metadata, this, node => new(_cluster.Nodes[(int)node - 1].IsAbsent ? VoterWatch.LongMs : 0),
                node => _cluster.Nodes[(int)node - 1]._metadata?.LogFault, TimeProvider.System,
                NullLogger.Instance)
            : null;
    }

    public async Task StopAsync()
    {
        ClusterMetadata metadata = Metadata;
        _metadata = null;
        if (_keeper is { } keeper)
        {
            await keeper.DisposeAsync();
        }

        await metadata.DisposeAsync();
    }

    /// <summary>Runs a command that must succeed.</summary>
    public async Task<CommandAnswer> DoneAsync(ClusterCommand command)
    {
        CommandAnswer answer = await Metadata.ExecuteAsync(command);
        Assert.True(answer.Status == CommandStatus.Done, $"{command}: {answer.Problem}");
        return answer;
    }

    Task<CommandAnswer> IMetadataPeers.ProposeAsync(
        string address, ReadOnlyMemory<byte> command, bool isRelayed, CancellationToken cancellationToken) =>
        AskAsync(address, "propose", async (node, metadata) =>
        {
            CommandAnswer answer = await (isRelayed ? metadata.RelayAsync(command, cancellationToken)
                : metadata.ProposeHereAsync(command, cancellationToken));
            if (node.AnswersToLose > 0)
            {
                node.AnswersToLose--;
                throw new MetadataException(MetadataError.OutcomeUnknown, "the answer is lost");
            }

            return answer;
        });

    Task<ViewReply> IMetadataPeers.WatchAsync(
        string address, ulong revision, StateMark? known, CancellationToken cancellationToken) =>
        AskAsync(address, "watch", async (_, metadata) =>
        {
            // The hook is read after the wait, because a test may set it while a watch is open.
            ViewReply reply = await metadata.ReplyAsync(revision, known, s_longPoll, cancellationToken);
            return OnReply(reply);
        }).WaitAsync(cancellationToken);

    Task<ulong> IMetadataPeers.BarrierAsync(
        string address, bool isRelayed, CancellationToken cancellationToken) =>
        AskAsync(address, "barrier", (node, metadata) => isRelayed
            ? metadata.RelayBarrierAsync(cancellationToken) : metadata.BarrierHereAsync(cancellationToken));

    Task IMetadataPeers.InviteAsync(
        string address, IReadOnlyList<string> voters, CancellationToken cancellationToken) =>
        AskAsync(address, "invite", async (node, metadata) =>
        {
            await (node.Invited?.Invoke() ?? Task.CompletedTask);
            await metadata.InviteAsync(voters, cancellationToken);
            return 0;
        });

    Task IMetadataPeers.DismissAsync(string address, CancellationToken cancellationToken) =>
        AskAsync(address, "dismiss", async (node, metadata) =>
        {
            await metadata.DismissAsync(cancellationToken);
            return 0;
        });

    private async Task<T> AskAsync<T>(
        string address, string what, Func<TestNode, ClusterMetadata, Task<T>> ask)
    {
        await Task.Yield();
        if (Unanswered == address)
        {
            Hung.TrySetResult();
            return await new TaskCompletionSource<T>().Task;
        }

        TestNode? node = _cluster.Nodes.FirstOrDefault(node => node.Address == address);
        if (node?._metadata is not { } metadata || node.IsCutOff || IsCutOff)
        {
            throw new MetadataException(MetadataError.Unavailable, $"{address} does not answer");
        }

        node.Asked.Enqueue(what);
        try
        {
            return await ask(node, metadata);
        }
        catch (ObjectDisposedException)
        {
            throw new MetadataException(MetadataError.OutcomeUnknown, $"{address} has ended");
        }
    }
}
