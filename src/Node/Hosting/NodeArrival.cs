using System.Net;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Node.Peers;
using Ublk.Wire;

namespace Ublk.Node.Hosting;

/// <summary>The steps by which a starting daemon takes its node's place among the other nodes.</summary>
internal sealed class NodeArrival(
    NodeDirectory directory, NodeSettings settings, PeerClients peers, TimeProvider time)
{
    // How long a start waits for a name server, or for voters that all accept a connection and then hang.
    private static readonly TimeSpan s_hearLimit = TimeSpan.FromSeconds(1);

    private Task _heard = Task.CompletedTask;

    public DuplicateGuard Guard { get; } = new(directory, settings.Listen, peers, time);

    private NodeIdentity Self => directory.Identity!;

    /// <summary>Applies the daemon's settings to the node's contact, and returns its address.</summary>
    /// <exception cref="CommandException">The node runs elsewhere, or a port cannot be bound.</exception>
    public async Task<string> SettleAddressAsync()
    {
        await Guard.RequireAloneAsync();
        NodeContact contact = peers.Addresses.Of(Self.Node, Self.Address)
            .At(settings.Address, settings.DataAddress);
        contact = contact with { Level = ClusterRules.Level, Nvme = await NvmeAddressAsync(contact.Address) };
        ListenPorts.Require(settings, contact);
        peers.Addresses.Update(contact, time.GetUtcNow());
        return contact.Address;
    }

    /// <summary>Greets the voters before the slow steps, so that no volume fails over meanwhile.</summary>
    /// <param name="known">The metadata that the directory has; null for none.</param>
    public void Announce(MetadataView? known)
    {
        var beat = new Heartbeat
        {
            Node = Self.Node, Nonce = 0, HasDevices = false, IsPausing = true, Heard = [], Volumes = [],
        };
        string[] voters = [.. known?.Voters.Where(voter => voter != Self.Address) ?? []];
        Background.Start("first heartbeat", TellVotersAsync());
        bool hasVolumes = known?.State.Volumes.Any(one => one.AttachmentOn(Self.Node) is not null) == true;
        if (hasVolumes)
        {
            _heard = Background.WatchAsync("query of addresses", Guard.HearAddressesAsync(voters));
        }

        // A voter that is down gets a later heartbeat.
        async Task TellVotersAsync() =>
            await Task.WhenAll(voters.Select(Task (voter) => peers.TellAsync(voter, beat)))
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>The last check before the node's volumes are resumed.</summary>
    /// <param name="address">What <see cref="SettleAddressAsync"/> has returned.</param>
    /// <exception cref="CommandException">The node runs at an address that it got meanwhile.</exception>
    public async Task ConfirmAsync(string address)
    {
        await _heard.WaitAtMostAsync(s_hearLimit, time);
        if (peers.Addresses.Of(Self.Node, Self.Address).Address != address)
        {
            await Guard.RequireAloneAsync();
        }
    }

    // Debian's nvme-cli resolves no names. If this node cannot either, hosts are told the name all the same.
    private async Task<string?> NvmeAddressAsync(string own)
    {
        if (settings.Nvme is not { } at || IPAddress.TryParse(NvmePort.HostOf(at, own), out _))
        {
            return settings.Nvme?.ToString();
        }

        Task<IPAddress[]> found =
            Dns.GetHostAddressesAsync(NvmePort.HostOf(at, own)).WaitAsync(s_hearLimit, time);
        await ((Task)found).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        IPAddress? address = (found.IsCompletedSuccessfully ? await found : [])
            .Where(one => !IPAddress.IsLoopback(one) && !one.IsIPv6LinkLocal).MinBy(one => one.AddressFamily);
        return new IPEndPoint(address ?? at.Address, at.Port).ToString();
    }
}
