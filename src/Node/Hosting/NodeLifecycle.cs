using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Peers;
using Ublk.Wire.Ids;

namespace Ublk.Node.Hosting;

/// <summary>
/// Starts and stops the daemon's node, which exists once it has created or joined a cluster. Thread-safe.
/// </summary>
/// <param name="context">What the node shares with the rest of the daemon.</param>
internal sealed class NodeLifecycle(
    NodeDirectory directory, NodeSettings settings, NodeContext context) : IClusterHost
{
    private readonly SerialQueue _changes = new();
    private readonly TaskCompletionSource _started = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile RunningNode? _runtime;
    private (NodeRequest Request, NewKey Key)? _asked;

    public NodeSettings Settings => settings;

    public NodeContext Context => context;

    /// <summary>The running node; null before it belongs to a cluster.</summary>
    public RunningNode? Runtime => _runtime;

    /// <summary>Completes when the node runs.</summary>
    public Task Started => _started.Task;

    /// <summary>The running node.</summary>
    /// <exception cref="CommandException">It belongs to no cluster, or is not running yet.</exception>
    public RunningNode Required => _runtime ?? throw (directory.Identity is { } known
        ? new CommandException(ExitCode.Busy,
            $"node {known.Name} is starting or failed to start", "try again, or see the daemon's log")
        : new CommandException(ExitCode.NotFound,
            "this node belongs to no cluster yet",
            "create one: qublk node init --address HOST, or join one: qublk node join - --address HOST"));

    /// <summary>Starts the node if the directory has a node identity.</summary>
    public async Task StartAsync()
    {
        if (directory.Identity is not null)
        {
            UdevRules.Install();
            _runtime = await RunningNode.StartAsync(directory, settings, context);
            context.Audit.Open(directory.Identity.Name, _runtime.Services.Nonce);
            _ = _started.TrySetResult();
        }
    }

    /// <summary>Creates a cluster on this node, or joins one.</summary>
    /// <param name="cancellationToken">Cancels the join.</param>
    /// <exception cref="CommandException">It failed; the node's membership is unchanged.</exception>
    public Task BeginAsync(NodeRequest request, CancellationToken cancellationToken) =>
        _changes.RunAsync(async () =>
        {
            if (directory.Identity is { } known)
            {
                throw new CommandException(ExitCode.Busy,
                    $"this is node {known.Name} of cluster {known.Cluster} already. If it was removed from " +
                    $"that cluster, it can join as a new node: stop its daemon, move {directory.Root} " +
                    "away, and start it again");
            }

            if (request.Address.Length > 0)
            {
                ListenPorts.Require(settings, ContactOf(0, request.Address, request));
            }

            IReadOnlyList<CheckReport> checks = DiskProbe.Run(directory.Root, context.Time);
            DiskProbe.RequireLasting(directory.Root, checks, settings);
            string disk = DiskProbe.Summary(checks);
            NodeRequest named = request with { Name = request.Name ?? request.Replaces ?? HostName() };
            if (request.Token is null)
            {
                Found(named);
            }
            else
            {
                await JoinAsync(named, cancellationToken);
            }

            directory.DiskFindings = disk;
            await StartAsync();
            context.Events.Add(
                EventKinds.NodeBegun, named.Name!,
                $"node {named.Name} belongs to cluster {directory.Identity!.Cluster}");
        });

    /// <summary>Stops the node, if there is one.</summary>
    public Task StopAsync() => _changes.RunAsync(async () =>
    {
        if (_runtime is { } runtime)
        {
            await runtime.DisposeAsync();
        }
    });

    private static string HostName()
    {
        string name = Environment.MachineName.ToLowerInvariant();
        return ClusterRules.ProblemOfName(name) is { } problem
            ? throw new CommandException(ExitCode.Usage, $"the host name: {problem}", "use --name") : name;
    }

    private void Found(NodeRequest request)
    {
        const uint FirstNode = 1;
        var cluster = new ClusterId(HexIds.Next());
        using var authority = ClusterAuthority.Create(cluster, context.Time);
        NewKey key = NodeCredentials.MakeKey(new NodeId(FirstNode));
        var specification = new NodeSpecification(
            request.Name!, request.Address, request.Domain, key.Hash);
        directory.Begin(
            new NodeIdentity
            {
                Cluster = $"{cluster}", Node = FirstNode, Name = request.Name!, Address = request.Address,
            },
            key.With(authority.Issue(new NodeId(FirstNode), key.Request, settings.CertificateLife)),
            authority.CertificatePem,
            first: new MakeCluster(
                $"{cluster}", new AuthorityRecord(authority.CertificatePem, authority.ExportKey()),
                specification),
            contacts: [ContactOf(FirstNode, request.Address, request)]);
    }

    private async Task JoinAsync(NodeRequest request, CancellationToken cancellationToken)
    {
        if (!JoinToken.TryParse(request.Token!, out JoinToken? token, out string? problem))
        {
            throw new CommandException(ExitCode.Usage, problem!);
        }

        NewKey key = KeyFor(request);
        PeerJoinResponse answer = await new JoinClient(token!).JoinAsync(
            new PeerJoinRequest(
                token!.Id, token.Secret, request.Name!, request.Address, request.Domain, key.Request)
            {
                NowMs = context.Time.GetUtcNow().ToUnixTimeMilliseconds(),
                Level = ClusterRules.Level,
                Replaces = request.Replaces is not null, WithoutDisks = request.WithoutDisks,
                IsWitness = request.IsWitness,
            },
            cancellationToken);
        IReadOnlyList<NodeContact> contacts = answer.Contacts ?? [];
        string address = contacts.FirstOrDefault(one => one.Node == answer.Node)?.Address ?? request.Address;
        directory.Begin(
            new NodeIdentity
            {
                Cluster = $"{token.Cluster}", Node = answer.Node, Name = request.Name!,
                Address = answer.View.State.Node(answer.Node)?.Address ?? address,
            },
            key.With(answer.Certificate), answer.View.State.Authority!.CertificatePem, answer.View,
            contacts: [.. contacts, ContactOf(answer.Node, address, request)]);
        _asked = null;
    }

    private NodeContact ContactOf(uint node, string address, NodeRequest request) => new(
        node, address, NodePorts.WithPortOf(request.DataAddress, address), ClusterRules.Level,
        context.Time.GetUtcNow().ToUnixTimeMilliseconds());

    // An interrupted join may have succeeded. Reusing the key lets the cluster recognize the retry.
    private NewKey KeyFor(NodeRequest request)
    {
        NodeRequest asked = request with { Token = null };
        if (_asked is not { } before || before.Request != asked)
        {
            _asked = (asked, NodeCredentials.MakeKey(default));
        }

        return _asked.Value.Key;
    }
}
