namespace Ublk.ControlSim;

/// <summary>A kind of history. Each seed uses only some of its verbs and faults.</summary>
internal sealed record Profile(string Name, Verb[] Verbs)
{
    public static Profile[] All { get; } =
    [
        new("replicas", [.. VolumeVerbs.Replicas, .. VolumeVerbs.Attachments]),
        new("nodes", [.. VolumeVerbs.Replicas, .. NodeVerbs.All]),
        new("volumes",
            [.. VolumeVerbs.Volumes, .. VolumeVerbs.Replicas, .. VolumeVerbs.Attachments, .. NodeVerbs.All]),
    ];

    public int Clusters { get; init; } = 1;

    /// <summary>Runs without faults, once the first cluster has its volumes.</summary>
    public Func<Step, Task> PrepareAsync { get; init; } = _ => Task.CompletedTask;
}
