using System.Net;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Drills.Reports;
using Ublk.Node.Services.Host;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills;

/// <summary>Connects to a service's address again and again, as a client would. Thread-safe.</summary>
internal sealed class ServiceWatch(string name, ServiceDefinition service, TimeProvider time)
{
    public static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);

    private static readonly TimeSpan s_connectLimit = TimeSpan.FromMilliseconds(250);

    private readonly Lock _lock = new();
    private readonly List<(long FromNs, long ToNs)> _outages = [];
    private long _answeredNs = BootClock.NowNs;
    private bool _isDown = true;

    public bool IsDown => Volatile.Read(ref _isDown);

    public static IPAddress AddressOf(ServiceDefinition service) =>
        ServiceAddress.Parse(service.Address)!.Address;

    public async Task ProbeAsync()
    {
        int? port = service.CheckPort();
        TcpAnswer answer = await TcpProbe.RunAsync(
            new IPEndPoint(AddressOf(service), port ?? TcpProbe.UnusedPort), s_connectLimit, time, default);
        lock (_lock)
        {
            // Without a port to check, a refusal shows that a host has the address.
            bool isUp = answer == TcpAnswer.Accepted || (answer == TcpAnswer.Refused && port is null);
            if (isUp && _isDown)
            {
                _outages.Add((_answeredNs, BootClock.NowNs));
            }

            (_isDown, _answeredNs) = (!isUp, isUp ? BootClock.NowNs : _answeredNs);
        }
    }

    /// <summary>What clients and hosts have seen from the fault's start to the end of the watch.</summary>
    public ServiceReport ReportOn(IReadOnlyList<NodeEvidence> nodes, long beganNs, long stoppedNs)
    {
        // Each span is cut to the time that it surely covers on the coordinator's clock.
        (string Node, long FromNs, long ToNs)[] held =
        [
            .. from node in nodes
                from span in node.Last?.Address ?? []
                orderby span.FromNs + node.Clock.MiddleNs
                select (node.Node.Name, span.FromNs + node.Clock.MostNs, span.ToNs + node.Clock.LeastNs),
        ];
        string[] hosts = [.. held.Select(one => one.Node)];
        IEnumerable<long> overlaps =
            from one in held
            from other in held
            where one.Node != other.Node
            select Math.Min(one.ToNs, other.ToNs) - Math.Max(one.FromNs, other.FromNs);
        lock (_lock)
        {
            IEnumerable<long> outages =
                _outages.Append((FromNs: _isDown ? _answeredNs : stoppedNs, ToNs: stoppedNs))
                .Where(one => one.ToNs > beganNs).Select(one => one.ToNs - one.FromNs);
            return new(
                name, $"{AddressOf(service)}", IsUp: !_isDown,
                DrillReview.Seconds(outages.Append(0).Max()), DrillReview.Seconds(overlaps.Append(0).Max()),
                [.. hosts.Where((host, at) => at == 0 || hosts[at - 1] != host)], service.CheckPort());
        }
    }
}
