using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Judge;
using Ublk.Tests.Cluster.Snapshots;

namespace Ublk.Tests.Cluster.Soak;

/// <summary>The two sites of a soak with their users, and the means of their operator.</summary>
/// <param name="first">Four nodes, which serve the volumes.</param>
/// <param name="second">One node, which keeps a standby.</param>
internal sealed class AgingCluster(
    JudgedCluster first, JudgedCluster second, IReadOnlyList<Supervisor> hosts, Guest guest, SoakClock clock,
    int seed) : IDisposable
{
    /// <summary>The volume of the checking load, which has schedules and a standby.</summary>
    public const string Checked = "load";

    /// <summary>The volume of the guest's databases.</summary>
    public const string Database = "db";

    private readonly AdminClient _firstClient = first.Daemons.Alpha.Client();
    private readonly AdminClient _secondClient = second.Daemons.Alpha.Client();
    private int _steps;
    private TestNode? _guestHost;
    private bool _isGuestFenced;

    public required ServiceUnit DaemonUnit { get; init; }

    public required ServiceUnit DrillUnit { get; init; }

    public JudgedCluster First => first;

    public JudgedCluster Second => second;

    public IReadOnlyList<Supervisor> Hosts => hosts;

    public Guest Guest => guest;

    public SoakClock Clock => clock;

    public Random Random { get; } = new(seed);

    /// <summary>
    /// The node that makes the backups. It is not restarted after the first day, so that a leak shows.
    /// </summary>
    public TestNode Oldest => first.Daemons.Alpha;

    public TestNode Standby => second.Daemons.Alpha;

    public JudgedVolume Load => first.Volumes.Single(volume => volume.Name == Checked);

    public JudgedCluster SiteOf(TestNode node) => node == Standby ? second : first;

    /// <summary>The lines of all daemons' logs that have one of the phrases.</summary>
    public string[] Logged(params string[] phrases) =>
    [
        .. hosts.SelectMany(host => File.ReadLines(host.Node.Log))
            .Where(line => phrases.Any(phrase => line.Contains(phrase, StringComparison.Ordinal))),
    ];

    /// <summary>The choices for one verb or fault. Its volume survives the loss of any host.</summary>
    public async Task<Step> StepAsync(string volume) =>
        new(first, ++_steps, new Random(Random.Next()), volume, await VolumeAsync(volume))
        {
            Shape = (3, 2, "never"),
        };

    public async Task<VolumeView?> VolumeAsync(string name) =>
        (await first.LookAsync()).Volumes.FirstOrDefault(one => one.Name == name);

    /// <summary>Polls, and gives up at once if anything else has gone wrong.</summary>
    public Task UntilAsync(Func<Task<bool>> isSoAsync, Func<string> problem) => Wait.UntilAsync(
        async () =>
        {
            first.ThrowIfAccused();
            try
            {
                return await isSoAsync();
            }
            catch (CommandException)
            {
                return false; // A daemon is away, or the metadata has no leader.
            }
        },
        problem);

    /// <summary>Repeats a command until it succeeds: a scheduled job or an election may refuse it.</summary>
    public Task InsistAsync(TestNode node, params string[] words)
    {
        Outcome? last = null;
        return UntilAsync(
            async () =>
            {
                await Task.Delay(last is null ? 0 : 500);
                return (last = await first.RunAsync(node, words)).Code == 0;
            },
            () => $"'{string.Join(' ', words)}' does not succeed on {node.Name}: {last?.Text}");
    }

    /// <summary>Two entries of the metadata, as an operator's automation makes them.</summary>
    /// <param name="node">The oldest node, or that of the second site.</param>
    /// <param name="isForgotten">Whether the token is left to expire, which makes only one.</param>
    public Task ChangeMetadataAsync(TestNode node, bool isForgotten = false) => UntilAsync(
        async () =>
        {
            AdminClient client = node == Standby ? _secondClient : _firstClient;
            using var late = new CancellationTokenSource(Wait.Limit);
            TokenView token = await client.CallAsync(TokenApi.CreateToken, new TokenRequest(), late.Token);
            if (!isForgotten)
            {
                await client.CallAsync(TokenApi.RevokeToken.For(token.Id), late.Token);
            }

            return true;
        },
        () => $"The metadata of {hosts.Single(host => host.Node == node).Title} accepts no change.");

    /// <summary>Brings all hosts back, waits until all is healthy, and compares it with the model.</summary>
    public async Task RepairAsync()
    {
        await new Repair(first).RunAsync();
        await UntilAsync(
            async () => await VolumeAsync(Database) is { } view && Repair.IsWhole(view),
            () => $"Volume {Database} does not become healthy.");
        first.Note("All is well.");
    }

    /// <summary>Makes the guest's next connection go to the node that has its volume now.</summary>
    public async Task FollowDatabaseAsync()
    {
        string? host = (await first.TryLookAsync())?.Volumes.FirstOrDefault(one => one.Name == Database)
            ?.Attachment?.Node;
        if (first.Nodes.FirstOrDefault(one => one.Name == host) is { } node && node != _guestHost)
        {
            guest.PointTo(node.SocketOf(Database));
            _isGuestFenced |= _guestHost is { IsRunning: true };
            _guestHost = node;
        }
    }

    /// <summary>Starts the databases, which check that they have every commit.</summary>
    public async Task StartGuestAsync()
    {
        await FollowDatabaseAsync();
        _isGuestFenced = false;
        await guest.StartAsync().WaitAsync(2 * Wait.Limit);
    }

    /// <summary>Shuts the guest down, which checks its databases and its filesystem for damage.</summary>
    public async Task StopGuestAsync()
    {
        await ResetFencedGuestAsync();
        await guest.EndAsync().WaitAsync(2 * Wait.Limit);
    }

    /// <summary>
    /// Restarts the guest after a failover from a daemon that still ran, which rightly gives it I/O errors. A
    /// busy host can cause one at any time.
    /// </summary>
    public async Task ResetFencedGuestAsync()
    {
        if (_isGuestFenced)
        {
            first.Note($"Volume {Database} has left a running node, so its guest is reset.");
            await guest.CutPowerAsync().WaitAsync(Wait.Limit);
            await StartGuestAsync();
        }
    }

    /// <summary>Stops a daemon in order, and starts it again.</summary>
    /// <param name="meanwhileAsync">What happens to its host in between.</param>
    public async Task RestartAsync(TestNode node, Func<Task>? meanwhileAsync = null)
    {
        JudgedCluster site = SiteOf(node);
        site.Away[node] = false;
        await node.TerminateAsync();
        if (meanwhileAsync is not null)
        {
            await meanwhileAsync();
        }

        await site.EndFaultsAsync();
    }

    public void Dispose()
    {
        _firstClient.Dispose();
        _secondClient.Dispose();
    }
}
