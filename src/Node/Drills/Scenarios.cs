using Ublk.Common;

namespace Ublk.Node.Drills;

/// <summary>All kinds of drill.</summary>
internal static class Scenarios
{
    private const string LinkMeans =
        "the daemon of the volume's host holds back bytes of the drill volume's connections until a deadline";
    private const string LinkLimit =
        "the network itself: no packet is lost, and heartbeats between nodes go on";
    private const string DiskMeans = "the daemon intercepts the replica's image I/O until a deadline";
    private const string DiskLimit = "the kernel's handling of a bad disk, or errors of the .qmeta file";
    private const string PacketMeans =
        "nftables drops packets between the node and its peers on the cluster's ports; the kernel expires " +
        "the rules";
    private const string PacketLimit = "the loss of the network for other programs: only the cluster's ports";
    private const string KillMeans =
        "SIGKILL; the next daemon waits for a hold file, which has its end time in it";

    private const string GoesOn = "writes go on without that replica, and it catches up afterwards";
    private const string FailsOver = "another node takes the volume over by itself, and the node rejoins";
    private const string ByCommand = "automatic failover, which needs a drill on a node";

    /// <summary>What no drill with a load proves.</summary>
    public static IReadOnlyList<string> NeverShown { get; } =
    [
        "survival of a power cut, or of a second fault at the same time",
        "that applications find the volume again, or how a heavier load behaves",
    ];

    public static IReadOnlyList<Scenario> All { get; } =
    [
        new(Harm.Move, "moves the volume to another node under load",
            "the volume is detached and attached elsewhere, where it stays; one of yours must not be in use",
            "the new host has every acknowledged write", ByCommand),
        new(Harm.Fence, "takes the volume over while its host still writes",
            "another node attaches the volume with a higher epoch, and keeps it",
            "the former host acknowledges no write after the takeover", ByCommand),
        new(Harm.LinkCut, "cuts the link to one replica", LinkMeans, GoesOn, LinkLimit),
        new(Harm.LinkDeaf, "lets one replica hear nothing", LinkMeans, GoesOn, LinkLimit),
        new(Harm.LinkMute, "lets no answer of one replica arrive", LinkMeans, GoesOn, LinkLimit),
        new(Harm.LinkSlow, "delays the link to one replica", LinkMeans,
            "writes go on beside a slow link", LinkLimit),
        new(Harm.QuorumLost, "cuts the links to so many replicas that no quorum is left", LinkMeans,
            "no write is acknowledged without a quorum, and writes resume by themselves", LinkLimit),
        new(Harm.DiskSlow, "delays the disk of one replica", DiskMeans,
            "writes go on beside a slow disk", DiskLimit),
        new(Harm.DiskError, "fails the disk of one replica with EIO", DiskMeans, GoesOn, DiskLimit),
        new(Harm.DiskFull, "fails the disk of one replica with ENOSPC", DiskMeans, GoesOn, DiskLimit),
        new(Harm.Rot, "changes one block in the replica that the volume's host reads",
            "the agent overwrites a cold block of the drill volume, and reads it as a client",
            "no client sees the wrong bytes, and the block is repaired without a command",
            "that other volumes are free of rot: scrub them"),
        new(Harm.Kill, "kills a node's daemon and keeps it down", KillMeans, FailsOver,
            "the loss of the host's memory: its kernel keeps running"),
        new(Harm.NvmeKill, "kills the daemon that serves a connected NVMe host", KillMeans,
            "an NVMe host follows the volume to another node, and none of its requests fails",
            "your hosts' kernels and links: the coordinator's agent plays the host"),
        new(Harm.Freeze, "freezes a node's daemon",
            "SIGSTOP; a kernel timer of the daemon sends SIGCONT at the deadline", FailsOver,
            "a hung kernel: TCP still answers"),
        new(Harm.CutOff, "cuts a node off from its peers", PacketMeans, FailsOver, PacketLimit),
        new(Harm.Deaf, "drops what a node's peers send to it", PacketMeans, FailsOver, PacketLimit),
        new(Harm.Mute, "drops what a node sends to its peers", PacketMeans, FailsOver, PacketLimit),
        new(Harm.Lossy, "drops 1 % of the packets between a node and its peers", PacketMeans,
            "writes go on over a lossy network", PacketLimit),
        new(Harm.NodeDiskFull, "fills the disk of a node's data directory",
            "an unnamed file takes the space; the kernel frees it when the agent ends",
            "writes go on while that disk is full", "a disk that stays full"),
        new(Harm.Restart, "restarts a node's daemon, as an upgrade does",
            "systemctl restart; with ublk, the drill volume carries a mounted ext4",
            "the volume is served again after a pause", "that another version of the program works"),
        new(Harm.MetadataRestore, "recovers the cluster's metadata from a copy of this voter's files",
            "the recovery runs on a copy, which is then removed",
            "the metadata can be recovered from this node alone", "anything about the volumes' data"),
        new(Harm.Site, "serves a clone of a standby's newest point, and runs your check on it",
            "the clone is attached to this node, and deleted afterwards; the standby goes on following",
            "this cluster can serve the standby's data without its source, and your check accepts them",
            "that your applications and their clients find the volume in this cluster"),
    ];

    public static Scenario Named(string name) => All.FirstOrDefault(one => one.Name == name) ??
        throw new CommandException(ExitCode.Usage,
            $"there is no scenario '{name}'", "see 'qublk drill list'");
}
