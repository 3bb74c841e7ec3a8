using System.Net.NetworkInformation;

namespace Ublk.Tests.Cluster;

/// <summary>Ports for daemons that listen on all addresses.</summary>
internal static class Ports
{
    // Below Linux's range for outgoing connections, one of which could take a port while its daemon is down.
    private static int s_last = 21000;

    /// <summary>A port that no other test gets, and on which nothing listens.</summary>
    public static int Take()
    {
        int port = Interlocked.Increment(ref s_last);
        return IPGlobalProperties.GetIPGlobalProperties().GetActiveTcpListeners().Any(one => one.Port == port)
            ? Take() : port;
    }
}
