namespace Ublk.Tests.Cluster.Judge;

/// <summary>Something that happens to some nodes at once.</summary>
/// <param name="Name">What is said of them.</param>
/// <param name="Weight">How often it is chosen, relative to the others.</param>
/// <param name="Nodes">How many it hits, at most.</param>
/// <param name="StrikeAsync">Does it to one node.</param>
internal sealed record JudgeFault(
    string Name, int Weight, int Nodes, Harm Harm, Func<Step, TestNode, Task> StrikeAsync)
{
    public const string Rot = "has rot in the volume's image";

    public static JudgeFault[] All { get; } =
    [
        new("is killed", 4, 1, Harm.None, (_, node) => node.KillAsync()),
        new("is frozen", 2, 1, Harm.None, (_, node) => Task.Run(node.Freeze)),
        new("loses power", 3, 1, Harm.Power, CutPowerAsync),
        new("loses power", 2, 2, Harm.Power, CutPowerAsync),
        new("loses power", 1, 5, Harm.Power, CutPowerAsync),
        new("loses its disk", 2, 1, Harm.Disk, LoseDiskAsync),
        new("loses its disk", 1, 2, Harm.Disk, LoseDiskAsync),
        OfNetwork(Fault.CutOff, 3, 1), OfNetwork(Fault.CutOff, 1, 2),
        OfNetwork(Fault.Deaf, 1, 1), OfNetwork(Fault.Mute, 1, 1),
        new("has full disks", 3, 1, Harm.Space, FillAsync),
        new("has full disks", 1, 5, Harm.Space, FillAsync),
        OfImage("deleted", "rm \"$1\""),
        OfImage("made anew", "size=$(stat -c %s \"$1\") && rm \"$1\" && truncate -s $size \"$1\""),
        OfImage("emptied", "truncate -s 0 \"$1\""),
        OfImage("swapped", "cp -a \"$2\" \"$1.new\" && mv \"$1.new\" \"$1\""),
        new(Rot, 4, 1, Harm.Image, RotAsync),
    ];

    /// <summary>
    /// Whether the model can follow it now. One voter stays, to recover the metadata from. A volume is only
    /// promised to survive a spoilt image if its other replicas are unharmed.
    /// </summary>
    public bool Fits(Step step) => Harm <= Harm.Space ||
        (!step.Cluster.Volumes.Any(volume => volume.Harmed.ContainsValue(Harm.Image)) && Harm switch
        {
            Harm.Disk => step.Cluster.Lost.Length + Nodes <= 2,
            Harm.Image => step.Volume is { Id: not null, Quorum: > 1, Harmed.Count: 0 },
            _ => true,
        });

    public Task HitAsync(Step step, Random random) => HitAsync(step,
    [
        .. step.Cluster.Up.Where(node => Harm != Harm.Image || step.Volume!.ImagesOn(node).Length > 0)
            .OrderBy(node => random.Next(step.Concerned.Contains(node) ? 100 : 400)).Take(Nodes),
    ]);

    public async Task HitAsync(Step step, TestNode[] nodes)
    {
        JudgedCluster cluster = step.Cluster;
        foreach (TestNode node in nodes)
        {
            cluster.Note($"FAULT: {node.Name} {Name}");
            if (Harm is not (Harm.Image or Harm.Space))
            {
                cluster.Away[node] = Harm == Harm.Disk;
            }

            List<JudgedVolume> harmed = Harm switch
            {
                Harm.None or Harm.Space => [],
                Harm.Image => [step.Volume!],
                _ => cluster.Volumes,
            };
            Tell(harmed, node);
        }

        await Task.WhenAll(nodes.Select(node => StrikeAsync(step, node)));
        cluster.Volumes.FindAll(volume => Harm > Harm.Space && volume.Model.IsForfeited)
            .ForEach(volume => volume.Model.Salvage(volume.ReadImages()));
    }

    private static JudgeFault OfImage(string how, string script) => new(
        $"has the volume's image {how}", 1, 1, Harm.Image, async (step, node) =>
        {
            // Another volume's image, or any other file. A job may remove either meanwhile.
            string other = step.Cluster.Volumes.Where(volume => volume.Name != step.Name)
                .SelectMany(volume => volume.ImagesOn(step.Cluster.Nodes)).FirstOrDefault(node.Log);
            foreach (string image in step.Volume?.ImagesOn(node) ?? [])
            {
                _ = await Qublk.ProgramAsync(
                    new Dictionary<string, string>(StringComparer.Ordinal),
                    "sh", "-c", script, "sh", image, other);
            }
        });

    // A job may remove the image meanwhile.
    private static async Task RotAsync(Step step, TestNode node)
    {
        const int Places = 16, Within = 8 << 20;
        foreach (string image in step.Volume?.ImagesOn(node) ?? [])
        {
            step.Volume!.MayHaveRot = true;
            _ = await Qublk.ProgramAsync(
                new Dictionary<string, string>(StringComparer.Ordinal), "sh", "-c",
                $"for at in $(shuf -i 0-{Within - 3} -n {Places}); do printf rot | " +
                "dd of=\"$1\" bs=1 seek=$at conv=notrunc,nocreat,fsync; done", "sh", image);
        }
    }

    private static JudgeFault OfNetwork(Fault fault, int weight, int nodes) => new(
        $"is {fault.Name}", weight, nodes, Harm.None, (step, node) =>
        {
            _ = step.Cluster.CutOff.Add(node);

            // The network blocks its thread for a task, which the judge's scheduler would never run.
            return Task.Run(() => fault.BeginAsync(step.Cluster.Daemons, step.Cluster.IndexOf(node)));
        });

    private static Task FillAsync(Step step, TestNode node) => step.Cluster.Disks.FillAsync(node);

    private static Task CutPowerAsync(Step step, TestNode node) => step.Cluster.Disks.CutPowerAsync(node);

    private static Task LoseDiskAsync(Step step, TestNode node) => step.Cluster.Disks.LoseAsync(node);

    private void Tell(List<JudgedVolume> volumes, TestNode node)
    {
        foreach (JudgedVolume volume in volumes.Where(one => one.MayBeOn(node)))
        {
            volume.Harmed[node] = Harm;
            volume.CopyLosses += Harm == Harm.Power ? 0 : 1;
            if (volume.Harmed.Count >= volume.Quorum)
            {
                volume.Model.Doubt(volume.Harmed.Values.Count(harm => harm == Harm.Disk) >= volume.Quorum);
            }
        }
    }
}
