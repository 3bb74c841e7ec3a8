using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Serialization;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Peers;

/// <summary>A daemon, as it presents itself to another that has the same identity.</summary>
/// <param name="Nonce">Tells it from all others.</param>
/// <param name="Place">Its host and data directory, for an operator.</param>
internal sealed record DaemonPresence(ulong Nonce, string Place);

/// <summary>
/// Keeps a copy of a data directory from running beside its original. Of two daemons with one identity, the
/// one that answers at the node's address stays. Silence proves nothing, and holds no daemon back.
/// </summary>
internal sealed class DuplicateGuard(
    NodeDirectory directory, IPAddress listen, PeerClients peers, TimeProvider time)
{
    private static readonly Rpc<DaemonPresence, DaemonPresence> s_rpc = new(
        "v1/node/presence", PresenceJson.Default.DaemonPresence, PresenceJson.Default.DaemonPresence);

    // What a start loses to an address that drops packets. A host that is up accepts or refuses sooner.
    private static readonly TimeSpan s_connectLimit = TimeSpan.FromMilliseconds(300);
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_shownFor = TimeSpan.FromHours(1);

    private readonly ulong _nonce = HexIds.NextNonce();
    private volatile Meeting? _met;

    /// <summary>Describes the duplicate that this daemon has met in the last hour; null for none.</summary>
    public string? Met => _met is { } met && time.GetElapsedTime(met.At) < s_shownFor ? met.Text : null;

    private NodeIdentity Self => directory.Identity!;

    private string Address => peers.Addresses.Of(Self.Node, Self.Address).Address;

    /// <summary>Answers duplicates, and passes an event for each to a callback.</summary>
    public void Map(RpcRoutes routes, Action<ControlNote> onMet) => routes.Map(s_rpc, (other, _) =>
    {
        string place = PlaceAt(Address);
        if (other.Nonce != _nonce)
        {
            string text = $"two daemons had the identity of node {Self.Name} at {time.GetUtcNow():u}: the " +
                $"one on {other.Place} has stopped, and the one on {place} goes on";
            _met = new Meeting(text, time.GetTimestamp());
            onMet(new ControlNote(EventKinds.NodeDuplicated, Self.Name, text));
        }

        return Task.FromResult(new DaemonPresence(_nonce, place));
    });

    /// <summary>Asks at the node's address, before this daemon listens.</summary>
    /// <exception cref="CommandException">Another daemon answers there as this node.</exception>
    public async Task RequireAloneAsync()
    {
        if (await RefusalAsync(isListening: false, CancellationToken.None) is { } found)
        {
            throw found;
        }
    }

    /// <summary>
    /// Completes when a voter has told its addresses, or none will. A copy may have taken the node to
    /// another address while this daemon was off.
    /// </summary>
    public async Task HearAddressesAsync(IEnumerable<string> voters)
    {
        Task<bool>[] asked = [.. voters.Select(peers.Addresses.Find).OfType<NodeContact>().Select(HearAsync)];
        await foreach (Task<bool> heard in Task.WhenEach(asked))
        {
            if (await heard)
            {
                return;
            }
        }
    }

    /// <summary>Keeps asking until it is cancelled: the other daemon may have been off or cut off.</summary>
    /// <param name="onFault">Gets the reason why this daemon must stop.</param>
    /// <param name="ending">Stops asking.</param>
    public async Task RunAsync(Action<Exception> onFault, CancellationToken ending)
    {
        CommandException? refusal = null;
        while (refusal is null)
        {
            await peers.Addresses.Changed.WaitAtMostAsync(s_period, time, ending);
            ending.ThrowIfCancellationRequested();
            refusal = await RefusalAsync(isListening: true, ending);
        }

        onFault(refusal);
    }

    // The service manager does not start a daemon again that ends with this exit code. Otherwise the copy
    // would get in at the original's next restart.
    private async Task<CommandException?> RefusalAsync(bool isListening, CancellationToken ending)
    {
        string address = Address;
        if (peers.Addresses.Find(Self.Address)?.Node != Self.Node ||
            await ReachAsync(address) is not { } from)
        {
            return null;
        }

        string own = PlaceAt($"{(HostPort.IsWildcard(listen) ? from : listen)}");
        string? other = await OtherAsync(own, address, isListening, ending);
        return other is null ? null : new CommandException(ExitCode.BadImage,
            $"another daemon answers as node {Self.Name}, on {other}; so this one, on {own}, does not " +
            "run. One data directory is a copy of the other. If this host is the clone, move its data " +
            "directory away and see 'qublk node join --help'; otherwise stop the other daemon first");
    }

    // The handshake has shown this node's certificate, so even a refusal comes from a daemon of this node.
    private async Task<string?> OtherAsync(
        string own, string address, bool isListening, CancellationToken ending)
    {
        using var late = new CancellationTokenSource(s_rpc.Limit, time);
        using var both = CancellationTokenSource.CreateLinkedTokenSource(late.Token, ending);
        try
        {
            DaemonPresence other = await peers.To(Self.Address).AskAsync(
                s_rpc.Path,
                JsonSerializer.SerializeToUtf8Bytes(new DaemonPresence(_nonce, own), s_rpc.Request),
                s_rpc.Response, both.Token);
            return other.Nonce == _nonce ? null : other.Place;
        }
        catch (PeerHttpException failure)
        {
            bool hasAnswered = failure.Status != default;
            return hasAnswered && !isListening ? $"the host at {address}" : null;
        }
        catch (OperationCanceledException)
        {
            return null;
        }
    }

    private async Task<bool> HearAsync(NodeContact voter)
    {
        try
        {
            if (await ReachAsync(voter.Address) is null)
            {
                return false;
            }

            await peers.ExchangeAsync(voter.Address, voter.Node, CancellationToken.None);
            return true;
        }
        catch (MetadataException)
        {
            return false;
        }
    }

    // Returns this host's address on the way to a node; null if nothing listens there.
    private async Task<IPAddress?> ReachAsync(string address)
    {
        try
        {
            using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
            await socket.ConnectAsync(NodePorts.Http(address)).WaitAsync(s_connectLimit, time);
            IPAddress local = ((IPEndPoint)socket.LocalEndPoint!).Address;
            return local.IsIPv4MappedToIPv6 ? local.MapToIPv4() : local;
        }
        catch (Exception silent) when (silent is SocketException or TimeoutException)
        {
            return null;
        }
    }

    private string PlaceAt(string address) =>
        $"host {Environment.MachineName} ({address}) with the data directory {directory.Root}";

    private sealed record Meeting(string Text, long At);
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(DaemonPresence))]
internal sealed partial class PresenceJson : JsonSerializerContext;
