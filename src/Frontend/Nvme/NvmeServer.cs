using System.Net;
using Ublk.Wire.Transport;

namespace Ublk.Frontend.Nvme;

/// <summary>A node's answer to Connect. With neither subsystem nor list, the host is refused for good.
/// </summary>
/// <param name="ControllerId">For a new controller. Linux refuses one that another node has given too.
/// </param>
public sealed record NvmeAdmission(ushort ControllerId)
{
    /// <summary>The volume that it asks for, with a transport of that volume's loop.</summary>
    public (NvmeSubsystem Subsystem, RingTransport Transport)? Volume { get; init; }

    /// <summary>Lists what it may discover. Called on a loop about twice a second.</summary>
    public Func<NvmeDiscoveryEntry[]>? List { get; init; }
}

/// <summary>Serves the connections of NVMe hosts.</summary>
public static class NvmeServer
{
    /// <summary>The limits for a transport. They keep a connection below 1 MiB, whatever it does.</summary>
    public static RingTransportOptions TransportOptions { get; } =
        new() { MaxHeldBuffers = 4, PauseUnsentBytes = 256 << 10, ResumeUnsentBytes = 128 << 10 };

    /// <summary>Serves a connection until it is closed. Any thread.</summary>
    /// <param name="admit">Gives null if the node is unsure. The host then tries again.</param>
    /// <param name="onServing">Called on a loop once the host is authenticated, and possibly again.</param>
    /// <returns>What the host has done wrong, as a sentence; null for nothing.</returns>
    public static async Task<string?> ServeAsync(
        RingConnection socket, Func<NvmeConnect, Task<NvmeAdmission?>> admit, Action onServing)
    {
        IPAddress address = ((IPEndPoint)socket.RemoteEndPoint!).Address;
        address = address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address;
        var connection = new NvmeConnection(socket, $"{address}", onServing);
        NvmeSession session = connection.Session;
        try
        {
            await connection.RunAsync().ConfigureAwait(false);

            if (!session.IsEnded)
            {
                // This may be the loop's thread, on which the admission must not run.
                NvmeAdmission? admission =
                    await Task.Run(() => admit(session.Connect!)).ConfigureAwait(false);
                if (admission?.Volume?.Transport is { } home)
                {
                    await connection.MoveAsync(home).ConfigureAwait(false);
                }

                await connection.RunAsync(() => Admit(session, admission)).ConfigureAwait(false);
            }
        }
        finally
        {
            await connection.CloseAsync().ConfigureAwait(false);
        }

        string host = session.Connect is { } connect ? $"NVMe host {connect.Host}" : "an NVMe host";
        return session.Complaint is { } why ? $"{host} at {address} was disconnected, because {why}" : null;
    }

    private static void Admit(NvmeSession session, NvmeAdmission? admission)
    {
        if (admission is null)
        {
            session.Defer();
        }
        else if (admission.List is { } list)
        {
            session.Admit(list, admission.ControllerId);
        }
        else
        {
            session.Admit(admission.Volume?.Subsystem, admission.ControllerId);
        }
    }
}
