using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Judge;

/// <summary>What a fault takes from a node, from the least to the most.</summary>
internal enum Harm
{
    None, Space, Power, Image, Disk,
}

/// <summary>A snapshot, backup or image: the option that restores it, and what it holds.</summary>
internal sealed record Source(string Option, string Name, VolumeModel Model);

/// <summary>The daemons of one seed, what was done to them, and what they must still have.</summary>
internal sealed class JudgedCluster(TestCluster daemons, JudgedDisks disks, int seed)
{
    private readonly ConcurrentQueue<string> _steps = new();
    private volatile string? _accusation;

    public TestCluster Daemons => daemons;

    public JudgedDisks Disks => disks;

    /// <summary>Seed 0 is the tour: it has no faults, and every verb must succeed.</summary>
    public bool IsTour => seed == 0;

    /// <summary>Whether no fault interrupts a verb, so that each command is waited for to its end.</summary>
    public bool IsCalm { get; init; } = seed == 0;

    /// <summary>How long a volume's load rests after each batch of requests.</summary>
    public TimeSpan LoadRest { get; init; } = TimeSpan.FromMilliseconds(15);

    /// <summary>The names of volumes that have no model, because their guests check them.</summary>
    public string[] GuestVolumes { get; init; } = [];

    public IReadOnlyList<TestNode> Nodes => daemons.Nodes;

    /// <summary>The nodes that do not answer, and whether each has lost its disk.</summary>
    public ConcurrentDictionary<TestNode, bool> Away { get; } = new();

    /// <summary>Those of them that are away because of the network.</summary>
    public HashSet<TestNode> CutOff { get; } = [];

    public TestNode[] Up => [.. Nodes.Where(node => !Away.ContainsKey(node))];

    public TestNode[] Lost => [.. Nodes.Where(node => Away.GetValueOrDefault(node))];

    /// <summary>The volumes that must be kept. Any other is deleted at the next repair.</summary>
    public List<JudgedVolume> Volumes { get; } = [];

    /// <summary>Backups and images.</summary>
    public List<Source> Sources { get; } = [];

    public string Repository => PathOf("backups");

    public string Steps => string.Join('\n', _steps);

    public string PathOf(string file) => Path.GetFullPath(Path.Combine(daemons.Alpha.Log, "..", "..", file));

    public TestNode Node(string name) => Nodes.Single(node => node.Name == name);

    public int IndexOf(TestNode node) => Nodes.ToList().IndexOf(node);

    public void Note(string step)
    {
        string line = $"{DateTime.UtcNow:HH:mm:ss.f}  {step}";
        _steps.Enqueue(line);
        TestContext.Current.TestOutputHelper?.WriteLine($"seed {seed} {line}");
    }

    /// <summary>Keeps the first accusation, from any thread; a null problem is none.</summary>
    public void Accuse(string what, string? problem) =>
        _accusation ??= problem is null ? null : $"{what} is wrong: {problem}.";

    public bool IsAccused => _accusation is not null;

    public void ThrowIfAccused()
    {
        TestNode? dead = Up.FirstOrDefault(node => !node.IsRunning);
        Accuse($"The daemon of {dead?.Name}", dead is null ? null : "it has ended by itself");
        Assert.True(_accusation is null, _accusation);
    }

    /// <summary>Runs a command on a node. Any refusal is allowed, but no defect.</summary>
    public async Task<Outcome> RunAsync(TestNode node, params string[] words)
    {
        string command = string.Join(' ', words.Select(word => word.Length > 90 ? "TOKEN" : word));
        Note($"{node.Name}: {command}");
        Outcome outcome = await node.AskAsync(words);
        Note($"  {words[0]} {words[1]}: exit code {outcome.Code} {outcome.Error.ReplaceLineEndings(" ")}");
        bool isDefect = outcome.Error.Contains("a defect of this program", StringComparison.Ordinal);
        Accuse($"'{command}'", isDefect ? outcome.Error : null);
        return outcome;
    }

    /// <summary>The cluster as its leader sees it, or else some node; null if that does not answer.</summary>
    public async Task<ClusterView?> TryLookAsync()
    {
        TestNode[] up = Up;
        ClusterView? view = await TryLookAsync(up.FirstOrDefault());
        return view?.Leader == view?.Node ? view
            : await TryLookAsync(up.FirstOrDefault(node => node.Name == view!.Leader)) ?? view;
    }

    public async Task<ClusterView> LookAsync()
    {
        ClusterView? view = null;
        await Wait.UntilAsync(async () => (view = await TryLookAsync()) is not null, () => "no node answers");
        return view!;
    }

    /// <summary>The voters that have their disks, if they are no majority; otherwise none.</summary>
    public TestNode[] MinorityIn(ClusterView view)
    {
        string[] voters = [.. view.Nodes.Where(node => node.IsVoter).Select(node => node.Name)];
        TestNode[] left = [.. Nodes.Except(Lost).Where(node => voters.Contains(node.Name))];
        return 2 * left.Length > voters.Length ? [] : left;
    }

    /// <summary>Frees the full disks, and brings back all nodes that have their disks.</summary>
    public async Task EndFaultsAsync()
    {
        foreach (TestNode node in disks.Full.ToList())
        {
            Note($"{node.Name} has space again");
            await disks.FreeAsync(node);
        }

        await Task.WhenAll(Away.Keys.Except(Lost).ToList().Select(ReturnAsync));
    }

    private async Task ReturnAsync(TestNode node)
    {
        Note($"{node.Name} returns");
        if (CutOff.Remove(node))
        {
            await Task.Run(() => daemons.Network.Plug(IndexOf(node), isIn: true));
        }
        else if (node.IsRunning)
        {
            node.Thaw();
        }
        else
        {
            await node.StartAsync();
        }

        _ = Away.TryRemove(node, out _);
    }

    /// <summary>Checks that the newest copy of each volume is still on some disk.</summary>
    public void CheckCopies()
    {
        foreach (JudgedVolume volume in Volumes.Where(one => one.Id is not null && !one.Model.IsRollingBack))
        {
            // One pass can miss data that moves between the images meanwhile; a loss is there in each.
            Accuse($"What is left of volume {volume.Name}", Enumerable.Range(0, 3)
                .Select(_ => volume.Model.CheckCopies(volume.ReadImages))
                .TakeWhile(problem => problem is not null).ElementAtOrDefault(2));
        }

        ThrowIfAccused();
    }

    /// <summary>The cluster's status, and the ends of its logs.</summary>
    /// <param name="folder">Gets the whole logs, because the cause often lies a round earlier.</param>
    public async Task<string> EvidenceAsync(string folder)
    {
        const int ShownLines = 50;
        _ = Directory.CreateDirectory(folder);
        List<string> lines = [$"The daemons' whole logs are in {folder}."];
        string[] questions =
        [
            "status", "disk list", "snapshot list",
            .. Volumes.Select(one => $"volume explain {one.Name}"),
        ];
        foreach (string question in Up is [] ? [] : questions)
        {
            Exception? hang = await Record.ExceptionAsync(async () =>
                lines.Add($"--- {question}\n{(await Up[0].AskAsync(question.Split())).Text}"));
            if (hang is not null)
            {
                lines.Add($"--- {question}\n{hang.Message}");
                break;
            }
        }

        foreach (TestNode node in Nodes)
        {
            File.Copy(node.Log, Path.Combine(folder, $"{node.Name}.log"), overwrite: true);
            lines.Add($"--- {node.Name} ({(node.IsRunning ? "runs" : "has ended")})");
            lines.AddRange(node.ReadLog().Split('\n').TakeLast(ShownLines));
        }

        return string.Join('\n', lines);
    }

    public static async Task<ClusterView?> TryLookAsync(TestNode? node)
    {
        using AdminClient? client = node?.Client();
        using var late = new CancellationTokenSource(TimeSpan.FromSeconds(3));
        try
        {
            return client is null ? null : await client.CallAsync(ClusterApi.Status, late.Token);
        }
        catch (Exception failure) when (failure is CommandException or OperationCanceledException)
        {
            return null;
        }
    }
}
