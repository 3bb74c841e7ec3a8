using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Ublk.ControlPlane.Raft;
using Ublk.Testing;
using Ublk.Tests.Unit.Replication.Crash;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;

namespace Ublk.Tests.Unit.Metadata.Raft;

/// <summary>Voters in this process, on loopback, each with a directory and a machine of its own.</summary>
/// <param name="authority">Issues certificates; null without TLS.</param>
/// <param name="snapshotInterval">Entries between snapshots; null for the default.</param>
internal sealed class RaftTestCluster(TestAuthority? authority = null, long? snapshotInterval = null)
    : IAsyncDisposable
{
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(10);

    private static int s_addresses;

    private readonly string _root = CrashFiles.NewDirectory();
    private readonly List<Member> _members = [];

    /// <summary>All nodes ever created.</summary>
    public IReadOnlyList<Member> Members => _members;

    /// <summary>The running nodes.</summary>
    public Member[] Running => [.. _members.Where(member => member.IsRunning)];

    /// <summary>One voter that leads.</summary>
    public static async Task<RaftTestCluster> OneAsync(
        TestAuthority? authority = null, long? snapshotInterval = null)
    {
        var cluster = new RaftTestCluster(authority, snapshotInterval);
        await cluster.StartAsync(cluster.NewMember(), isFirst: true);
        _ = await cluster.LeaderAsync();
        return cluster;
    }

    /// <summary>Three voters.</summary>
    public static async Task<RaftTestCluster> ThreeAsync(
        TestAuthority? authority = null, long? snapshotInterval = null)
    {
        RaftTestCluster cluster = await OneAsync(authority, snapshotInterval);
        await cluster.StartAsync(cluster.NewMember());
        await cluster.StartAsync(cluster.NewMember());
        await cluster.ChangeAsync(leader =>
        {
            Member[] others = [.. cluster.Members.Where(member => member != leader)];
            return leader.Log.GrowToThreeAsync(others[0].EndPoint, others[1].EndPoint);
        });
        return cluster;
    }

    /// <summary>
    /// A free port at a unique address. At the usual loopback address, an outgoing connection could take the
    /// port while its owner is stopped.
    /// </summary>
    public static IPEndPoint FreeEndPoint()
    {
        int number = Interlocked.Increment(ref s_addresses);
        byte[] address =
            [127, (byte)(1 + Environment.ProcessId % 60), (byte)(number / 250), (byte)(1 + number % 250)];
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        socket.Bind(new IPEndPoint(new IPAddress(address), 0));
        return (IPEndPoint)socket.LocalEndPoint!;
    }

    public Member NewMember()
    {
        int number = _members.Count + 1;
        SslOptionsOf(number, out TlsOptions? tls);
        var member = new Member(FreeEndPoint(), Path.Combine(_root, $"{number}"), tls);
        _members.Add(member);
        return member;
    }

    public async Task<Member> StartAsync(Member member, bool isFirst = false)
    {
        await member.StartAsync(Options(member) with { IsFirst = isFirst });
        return member;
    }

    public RaftLogOptions Options(Member member) => new()
    {
        Directory = member.Directory,
        Self = member.EndPoint,
        Tls = member.Tls,
        KnownVoters = [.. Running.Where(other => other != member).Select(other => other.EndPoint)],
        ShortSnapshotInterval = snapshotInterval,
    };

    public async Task<Member> LeaderAsync()
    {
        await Wait.UntilAsync(() => Running.Any(member => member.Log.IsLeader), "no leader");
        return Running.FirstOrDefault(member => member.Log.IsLeader) ?? await LeaderAsync();
    }

    /// <summary>Proposes on the current leader until acknowledged; may be applied more than once.</summary>
    public async Task<string> ProposeAsync(string command)
    {
        var clock = Stopwatch.StartNew();
        while (true)
        {
            Member leader = await LeaderAsync();
            try
            {
                byte[] answer = await leader.Log.ProposeAsync(Encoding.UTF8.GetBytes(command));
                return Encoding.UTF8.GetString(answer);
            }
            catch (RaftException lost) when (clock.Elapsed < Wait.Limit &&
                lost.Error is RaftError.NotLeader or RaftError.OutcomeUnknown)
            {
            }
        }
    }

    /// <summary>Changes voters on the current leader, and retries if leadership changes midway.</summary>
    public async Task ChangeAsync(Func<Member, Task> change)
    {
        var clock = Stopwatch.StartNew();
        while (true)
        {
            try
            {
                await change(await LeaderAsync());
                return;
            }
            catch (RaftException lost) when (clock.Elapsed < Wait.Limit &&
                lost.Error is RaftError.NotLeader or RaftError.OutcomeUnknown)
            {
            }
        }
    }

    /// <summary>Waits until all running members have the same commands, and returns them.</summary>
    public async Task<string[]> SettledAsync()
    {
        await Wait.UntilAsync(
            () => Running.Select(member => string.Join(',', member.Machine.Commands))
                .Distinct(StringComparer.Ordinal).Count() == 1,
            "the machines are not the same");
        return Running[0].Machine.Commands;
    }

    public async ValueTask DisposeAsync()
    {
        foreach (Member member in Running)
        {
            await member.StopAsync();
        }

        Directory.Delete(_root, recursive: true);
    }

    private void SslOptionsOf(int number, out TlsOptions? tls)
    {
        tls = null;
        if (authority is not null)
        {
            System.Net.Security.SslStreamCertificateContext shown = authority.Issue(new NodeId((uint)number));
            tls = new TlsOptions { Certificate = () => shown, Trust = authority };
        }
    }

    /// <summary>One voter, running or not.</summary>
    internal sealed class Member(IPEndPoint endPoint, string directory, TlsOptions? tls)
    {
        private RaftLog? _log;

        public IPEndPoint EndPoint => endPoint;

        public string Directory => directory;

        public TlsOptions? Tls => tls;

        public ListMachine Machine { get; private set; } = new();

        public bool IsRunning => _log is not null;

        public RaftLog Log => _log ?? throw new InvalidOperationException("it is stopped");

        public async Task StartAsync(RaftLogOptions options, TimeSpan loadTime = default)
        {
            Machine = new ListMachine { LoadTime = loadTime };
            _log = await RaftLog.StartAsync(options, Machine);
        }

        public void Wipe() => System.IO.Directory.Delete(directory, recursive: true);

        public async Task StopAsync()
        {
            RaftLog log = Log;
            _log = null;
            await log.DisposeAsync();
        }
    }
}
