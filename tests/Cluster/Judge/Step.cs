using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;

namespace Ublk.Tests.Cluster.Judge;

/// <summary>The random choices of one step, and the cluster as the operator saw it before.</summary>
internal sealed record Step(JudgedCluster Cluster, int Number, Random Random, string Name, VolumeView? View)
{
    /// <summary>Replicas, write quorum and degrade policy for a new volume.</summary>
    public (int Replicas, int Quorum, string Degrade) Shape { get; init; }

    /// <summary>The node that gets the commands.</summary>
    public TestNode Asked { get; } = Cluster.Up[Random.Next(Cluster.Up.Length)];

    /// <summary>A node to attach the volume to.</summary>
    public TestNode Other { get; } = Cluster.Up.Where(node => node.Name != View?.Attachment?.Node)
        .ElementAt(Random.Next(Cluster.Up.Count(node => node.Name != View?.Attachment?.Node)));

    /// <summary>The nodes with the volume's replicas, where most faults go.</summary>
    public TestNode[] Concerned { get; set; } =
        [.. Cluster.Nodes.Where(node => View?.Replicas.Any(replica => replica.Node == node.Name) == true)];

    public JudgedVolume? Volume => Cluster.Volumes.Find(volume => volume.Name == Name);

    public bool IsKept => View is not null && Volume is not null;

    public bool IsServed => IsKept && View!.Attachment?.Requested?.Nbd is not null;

    /// <summary>Whether the model knows what the volume holds: no rollback has an unknown outcome.</summary>
    public bool IsKnown => IsKept && !Volume!.Model.IsRollingBack;

    public JudgedSnapshot[] Snapshots => [.. Volume?.Snapshots.Where(one => !one.IsDeleted) ?? []];

    public ReplicaView Replica => OneOf(View!.Replicas);

    /// <summary>A node without a replica of the volume, if there is one.</summary>
    public TestNode Spare => OneOf([.. Cluster.Up.Except(Concerned).DefaultIfEmpty(Other)]);

    public T OneOf<T>(IReadOnlyList<T> all) => all[Random.Next(all.Count)];

    /// <summary>Whether its last command has run out of time, which a busy host can explain.</summary>
    public bool IsLate { get; private set; }

    public async Task<Outcome> RunAsync(params string[] words)
    {
        Outcome outcome = await Cluster.RunAsync(Asked, words);
        IsLate = outcome.Code == (int)ExitCode.TimedOut;
        return outcome;
    }

    /// <summary>What an option of 'volume create' can name, once this volume is deleted.</summary>
    public Source[] SourcesFor(string option) =>
    [
        .. Cluster.Volumes.Where(volume => volume.Name != Name).SelectMany(volume => volume.Snapshots)
            .Where(one => !one.IsDeleted).Select(one => new Source("--from", one.Title, one.Model))
            .Concat(Cluster.Sources).Where(source => source.Option == option),
    ];

    /// <summary>Among faults, no command is waited for long: its change goes on in later steps.</summary>
    public string[] Timeout(int seconds = 6) =>
        ["--timeout", $"{(Cluster.IsCalm ? Wait.Limit.TotalSeconds : seconds)}s"];

    /// <summary>Runs a command that takes a timeout, and returns whether it has succeeded.</summary>
    public async Task<bool> ChangeAsync(params string[] words) =>
        (await RunAsync([.. words, .. Timeout()])).Code == 0;

    /// <summary>Runs a command that is refused while the volume has a client.</summary>
    public Task<bool> StoppedAsync(params string[] words) => StoppedAsync([Volume!], words);

    public async Task<bool> StoppedAsync(List<JudgedVolume> volumes, string[] words)
    {
        await Task.WhenAll(volumes.Select(volume => volume.StopLoadAsync()));
        bool isDone = await ChangeAsync(words);
        volumes.ForEach(volume => volume.StartLoad());
        return isDone;
    }

    /// <summary>Now and then, the option that gives up one copy of these volumes' snapshots.</summary>
    public string[] MayDropSnapshots(params List<JudgedVolume> volumes)
    {
        if (Cluster.IsCalm || Random.Next(5) > 0)
        {
            return [];
        }

        volumes.ForEach(volume => volume.CopyLosses++);
        return ["--drop-snapshots"];
    }
}
