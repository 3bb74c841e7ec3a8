namespace Ublk.Cli.Help;

/// <summary>What 'qublk --help' says. The root command belongs to the parser, and cannot hold it.</summary>
internal static class RootHelp
{
    public const string Summary = "Replicated block devices for Linux";

    public static Verb Describe() => new("qublk", Summary,
        "A volume has its replicas on the nodes of a cluster, or on the disks of a single host. " +
        "Add --help to any command to see its options and examples.",
        examples:
        [
            "doctor",
            "node init --address 10.0.0.1",
            "volume create db --size 10G",
            "volume attach db",
        ],
        groups:
        [
            new("Everyday", ["status", "volume", "service", "apply", "job"]),
            new("Data protection", ["snapshot", "backup", "standby", "drill"]),
            new("Cluster", ["node", "disk", "token", "cluster", "upgrade", "access", "login"]),
            new("Diagnostic", ["doctor", "top", "events", "log", "bench", "support"]),
            new("Host", ["serve", "local", "completion"]),
            new("Low-level", ["replica", "metadata", "csi", "wire"]),
        ]);
}
