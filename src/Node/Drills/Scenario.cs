using Ublk.ControlPlane.Contracts;
using Ublk.Node.Hosting;

namespace Ublk.Node.Drills;

/// <summary>The fault of a scenario. Its name in kebab-case is the scenario's.</summary>
internal enum Harm
{
    Move,
    Fence,
    LinkCut,
    LinkDeaf,
    LinkMute,
    LinkSlow,
    QuorumLost,
    DiskSlow,
    DiskError,
    DiskFull,
    Rot,
    Kill,
    NvmeKill,
    Freeze,
    CutOff,
    Deaf,
    Mute,
    Lossy,
    NodeDiskFull,
    Restart,
    MetadataRestore,
    Site,
}

/// <summary>A kind of drill.</summary>
/// <param name="Summary">What it does.</param>
/// <param name="Means">How the fault is made, and what ends it if the drill cannot.</param>
/// <param name="Proves">What a PASS shows.</param>
/// <param name="NotShown">What it does not show.</param>
internal sealed record Scenario(Harm Harm, string Summary, string Means, string Proves, string NotShown)
{
    public const int LongestKillSeconds = 30;

    public string Name => ValueWords.Of(Harm);

    /// <summary>Whether it works on a copy, on its coordinator, and has neither fault nor load.</summary>
    public bool IsRehearsal => Harm is Harm.MetadataRestore or Harm.Site;

    /// <summary>Whether the fault reaches everything on a node.</summary>
    public bool HitsNode => Harm is >= Harm.Kill and <= Harm.Restart;

    public bool HitsLink => Harm is >= Harm.LinkCut and <= Harm.QuorumLost;

    /// <summary>Whether it gives the volume to another node by command.</summary>
    public bool Moves => Harm is Harm.Move or Harm.Fence;

    public bool TakesNamedVolume => Moves || Harm is Harm.DiskSlow or Harm.Site;

    public bool TakesService => Harm is Harm.Move or Harm.Restart || (Silences && Harm != Harm.NvmeKill);

    /// <summary>Whether the other nodes stop hearing the target, so that its volumes fail over.</summary>
    public bool Silences => Harm is >= Harm.Kill and <= Harm.Mute;

    public bool DropsPackets => Harm is >= Harm.CutOff and <= Harm.Lossy;

    public bool Kills => Harm is Harm.Kill or Harm.NvmeKill;

    public bool EndsDaemon => Kills || Harm == Harm.Restart;

    /// <summary>Whether the coordinator cannot reach the target's agent during the fault.</summary>
    public bool HidesAgent => Silences || EndsDaemon;

    public bool IsHeldByAgent => HitsNode || Harm == Harm.Rot;

    /// <summary>Whether the fault is one act, which is over once it is proven.</summary>
    public bool IsOneAct => Moves || Harm is Harm.Rot or Harm.Restart;

    /// <summary>Whether a volume must go on without the target's replica.</summary>
    public bool LosesReplica =>
        HitsNode || Harm is Harm.LinkCut or Harm.LinkDeaf or Harm.LinkMute or Harm.DiskError or Harm.DiskFull;

    /// <summary>The shortest fault that outlasts a lease, where it must.</summary>
    public int MinSeconds => Silences || Harm == Harm.QuorumLost ? 4 : 2;

    /// <summary>The longest fault. A frozen daemon must wake before systemd's watchdog kills it.</summary>
    public int MaxSeconds => Harm switch
    {
        Harm.Freeze => 15,
        _ when Kills => LongestKillSeconds,
        Harm.Site => 86_400,
        _ => 60,
    };

    /// <summary>The reach of a drill: 0 none, 1 the drill volume, 2 a named one, 3 a node.</summary>
    /// <param name="named">The operator's volume or service; null for none.</param>
    public int LevelOn(string? named)
    {
        if (IsRehearsal)
        {
            return 0;
        }

        if (HitsNode)
        {
            return 3;
        }

        return named is null ? 1 : 2;
    }

    /// <summary>Why a node with this setting takes no part; null if it does.</summary>
    public string? RefusalOf(DrillConsent consent, bool isTarget) =>
        consent >= (HitsNode && isTarget ? DrillConsent.Node : DrillConsent.Volume) ? null
            : $"its settings do not allow this drill; set \"drills\": " +
            $"\"{(HitsNode && isTarget ? "node" : "volume")}\" in qublk.json, then: " +
            "systemctl restart qublk.service qublk-drill.service";
}
