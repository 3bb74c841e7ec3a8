using System.Net;
using System.Text.Json.Nodes;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Csi.Kubernetes;
using Ublk.Csi.Membership;

namespace Ublk.Csi.Daemons;

/// <summary>
/// Makes the daemons of a chart one cluster, through a Secret. The first to write its name there creates the
/// cluster, once the others have written that they belong to none. Each member keeps a valid join token
/// there, for the nodes that come later, and so fills a Secret again that was emptied.
/// </summary>
/// <param name="Host">This node's name in Kubernetes.</param>
/// <param name="DomainLabel">The label of a Node that names its failure domain.</param>
internal sealed record ClusterFormation(string SecretName, string Host, string Address, string DomainLabel)
{
    private const string Founder = "founder", Cluster = "cluster", Token = "token", Nodes = "nodes";

    // A revision of the metadata, and the names of its nodes.
    private const string Members = "members";

    // The nodes that have found no cluster in their data directories, while the Secret had no token.
    private const string Newcomers = "newcomers";
    private const long TokenSeconds = 86_400;

    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_rest = TimeSpan.FromMinutes(1);

    // Until then it is usual that the daemon does not answer yet, or that the founder has offered no token.
    private static readonly TimeSpan s_start = TimeSpan.FromSeconds(10);

    /// <summary>The drain guards' template, which is named after the release as the Secret is.</summary>
    public string GuardName => $"{SecretName[..(SecretName.LastIndexOf('-') + 1)]}drain-guard";

    /// <summary>
    /// Whether a node has been removed. Nobody answers such a node, so only the Secret can tell it.
    /// </summary>
    public static bool IsRemoved(ClusterView own, Secret secret) =>
        own is { Leader: null, Node: { } name, Nodes.Count: > 0 } && secret.Text(Cluster) == own.Cluster &&
        secret.Text(Members)?.Split(' ') is [var first, .. var names] && !names.Contains(name) &&
        ulong.TryParse(first, null, out ulong revision) &&
        (revision >= own.Revision || own.Nodes.All(node => node.Name != name));

    /// <summary>Returns when this node has been removed, although its Node is in service.</summary>
    public async Task RunAsync(
        AdminClient daemon, KubeClient api, PodStorage storage, ILogger log, TimeProvider time,
        CancellationToken ending)
    {
        var failures = new FailureLog(log, "the forming of the cluster waits");
        for (long began = time.GetTimestamp(); ;)
        {
            TimeSpan pause = s_pause;
            try
            {
                ClusterView cluster = await daemon.CallAsync(ClusterApi.Status, ending);
                string key = KubeObject.KeyOf(api.Namespace, SecretName);
                Secret secret = await api.GetAsync(KubeKind.Secrets, key, ending) ??
                    throw new KubeException(null, $"there is no Secret {key}; 'helm upgrade' creates it");
                if (cluster.Cluster is null)
                {
                    await EnterAsync(daemon, api, secret, storage, ending);
                    pause = TimeSpan.Zero;
                }
                else if (!IsRemoved(cluster, secret))
                {
                    // Each is tried, also if the other one fails.
                    await Task.WhenAll(
                        SetUpAsync(api, storage, ending),
                        OfferTokenAsync(daemon, api, secret, cluster, time.GetUtcNow(), ending));
                    pause = cluster.Leader is null ? s_start : s_rest;
                }
                else if (await api.GetAsync(KubeKind.Nodes, Host, ending) is { IsCordoned: false })
                {
                    return;
                }

                failures.Clear();
            }
            catch (KubeException raced) when (raced.Status == HttpStatusCode.Conflict)
            {
                // Another node has written to the Secret first.
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is not null)
            {
                if (time.GetElapsedTime(began) > s_start)
                {
                    failures.Tell(failure.Message);
                }
            }

            await Task.Delay(pause, time, ending);
        }
    }

    private static Task<Secret> WriteAsync(
        KubeClient api, Secret secret, JsonObject texts, CancellationToken ended) =>
        api.PatchAsync(KubeKind.Secrets, secret, new() { ["stringData"] = texts }, ended);

    private static string[] NewcomersIn(Secret secret) =>
        (secret.Text(Newcomers) ?? "").Split(' ', StringSplitOptions.RemoveEmptyEntries);

    // The driver registers only on a member. A daemon that runs may be a member too, in a new Kubernetes.
    private static bool MayBeMember(KubeNode host) => host.StorageName is not null ||
        (host.Label(NodeSelection.Label) is not null && host.Status?.IsReady == true);

    private async Task<KubeNode> HostAsync(KubeClient api, CancellationToken ended) =>
        await api.GetAsync(KubeKind.Nodes, Host, ended) ??
            throw new KubeException(null, $"there is no Node {Host}");

    private async Task SetUpAsync(KubeClient api, PodStorage storage, CancellationToken ended)
    {
        await storage.CheckAsync(await HostAsync(api, ended), ended);
        storage.SetUp();
    }

    // An empty Secret does not prove that there is no cluster: a tool may have replaced it.
    private async Task RequireRightToFoundAsync(
        KubeClient api, Secret secret, bool storesNothing, CancellationToken ended)
    {
        JsonObject texts = [];
        if (secret.Text(Cluster) is null && !NewcomersIn(secret).Contains(Host))
        {
            texts[Newcomers] = string.Join(' ', NewcomersIn(secret).Append(Host));
        }

        if (!storesNothing && secret.Text(Cluster) is null &&
            (secret.Text(Founder) is not { } founder ||
                await api.GetAsync(KubeKind.Nodes, founder, ended) is null))
        {
            texts[Founder] = Host;
        }

        secret = texts.Count > 0 ? await WriteAsync(api, secret, texts, ended) : secret;
        if (secret.Text(Founder) != Host || secret.Text(Cluster) is not null)
        {
            throw new CommandException(ExitCode.Busy, storesNothing
                ? "this node stores nothing, so another one must create the cluster"
                : $"node {secret.Text(Founder)} has not put a join token into the Secret {SecretName} yet");
        }

        (List<KubeNode> hosts, _) = await api.ListAsync(KubeKind.Nodes, null, ended);
        string[] unheard =
        [
            .. hosts.Where(MayBeMember).Select(one => one.Name)
                .Except(NewcomersIn(secret), StringComparer.Ordinal),
        ];
        if (unheard.Length > 0)
        {
            throw new CommandException(ExitCode.Busy,
                $"no cluster is created, because there may be one already on {Phrase.And(unheard)}",
                "bring up the daemons' pods there, or delete the Nodes that are gone for good");
        }
    }

    private async Task EnterAsync(
        AdminClient daemon, KubeClient api, Secret secret, PodStorage storage, CancellationToken ended)
    {
        KubeNode host = await HostAsync(api, ended);
        await storage.CheckAsync(host, ended);
        if (secret.Text(Token) is null)
        {
            await RequireRightToFoundAsync(api, secret, storage.StoresNothing, ended);
        }

        string? domain = host.Label(DomainLabel);
        string name = DriverNames.Allowed(Host);

        // The annotation outlives a member that is removed meanwhile.
        bool replaces = host.StorageName is null && host.Annotation(DriverNames.MayReplace) == "true" &&
            secret.Text(Members)?.Split(' ').Contains(name) != false;
        _ = await daemon.CallAsync(NodeApi.BeginNode, new NodeRequest
        {
            Name = name, Address = Address, Token = secret.Text(Token), Replaces = replaces ? name : null,
            Domain = domain is null or "" ? "" : DriverNames.Allowed(domain.ToLowerInvariant()),
        }, ended);
    }

    private async Task OfferTokenAsync(
        AdminClient daemon, KubeClient api, Secret secret, ClusterView cluster, DateTimeOffset now,
        CancellationToken ended)
    {
        if ((secret.Text(Cluster) ?? cluster.Cluster) != cluster.Cluster)
        {
            throw new CommandException(ExitCode.Busy,
                $"this node belongs to cluster {cluster.Cluster}, but the Secret {SecretName} names " +
                $"{secret.Text(Cluster)}");
        }

        // A token has the addresses of its time, so it is also replaced when the nodes have changed.
        string nodes = DriverNames.DigestOf(string.Join(' ', cluster.Nodes.Select(node => node.Address)));
        _ = JoinToken.TryParse(secret.Text(Token) ?? "", out JoinToken? offered, out _);
        TokenView? old = (await daemon.CallAsync(TokenApi.Tokens, ended))
            .FirstOrDefault(one => one.Id == offered?.Id);
        if (secret.Text(Nodes) == nodes && old?.ExpiresAt > now.AddSeconds(TokenSeconds / 2) &&
            !WrongClock.IsAhead(old.ExpiresAt, now + RequestRules.MaxTtl))
        {
            return;
        }

        TokenView made = await daemon.CallAsync(
            TokenApi.CreateToken, new(TokenSeconds, ClusterRules.MaxTokenUses), ended);
        TokenView? spare = made;
        try
        {
            _ = await WriteAsync(api, secret, new()
            {
                [Cluster] = cluster.Cluster, [Token] = made.Token, [Nodes] = nodes, [Newcomers] = "",
                [Members] = $"{cluster.Revision} {string.Join(' ', cluster.Nodes.Select(one => one.Name))}",
            }, ended);
            spare = old;
        }
        finally
        {
            if (spare is not null)
            {
                await daemon.CallAsync(TokenApi.RevokeToken.For(spare.Id), ended);
            }
        }
    }
}
