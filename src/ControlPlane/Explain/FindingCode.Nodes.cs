namespace Ublk.ControlPlane.Explain;

/// <content>The findings about a volume's nodes.</content>
internal static partial class FindingCode
{
    /// <summary>The queried node cannot reach a replica's node, but the writer can.</summary>
    /// <remarks>Check the network between the queried node and the replica's node.</remarks>
    public const string NodeUnseen = "node-unseen-from-here";

    /// <summary>Two running nodes do not reach each other, and the volume uses one of them.</summary>
    /// <remarks>Repair the network between them. Neither node is lost, so replace nothing.</remarks>
    public const string LinkBroken = "link-broken";

    /// <summary>In the last hour, a second daemon had a node's identity. It has stopped itself.</summary>
    /// <remarks>Move the clone's data directory away before its daemon starts again.</remarks>
    public const string NodeDuplicated = "node-duplicated";

    /// <summary>
    /// A replica's disk takes no new files: it is full, read-only, failing or not mounted, or the file that
    /// holds it was deleted.
    /// </summary>
    /// <remarks>
    /// Repair or remount it; <c>qublk disk list</c> shows the error. After the time of the setting
    /// <c>rebuild</c>, the cluster rebuilds the replicas that do not work on another disk. If its file was
    /// deleted, run <c>qublk disk drain DISK</c> on its node before a reboot or a restart of its pod.
    /// Drain it too if it keeps returning wrong bytes.
    /// </remarks>
    public const string DiskUnwritable = "node-disk-unwritable";

    /// <summary>A replica's disk is being drained, or is not of the volume's class.</summary>
    /// <remarks>Wait. If no other disk can take the replica, add one.</remarks>
    public const string Misplaced = "replica-misplaced";

    /// <summary>A replica's disk has less than 10% free space.</summary>
    /// <remarks>Free some space on that disk. <c>qublk node show NODE</c> shows the usage.</remarks>
    public const string DiskNearlyFull = "node-disk-nearly-full";

    /// <summary>A replica will not fit on its disk if the whole volume is written.</summary>
    /// <remarks>Free some space on that disk, or move replicas to other nodes.</remarks>
    public const string DiskShort = "node-disk-short";

    /// <summary>A node's certificate has expired. Other nodes refuse its new connections.</summary>
    /// <remarks>Run <c>systemctl restart qublk</c> on that node. That renews the certificate.</remarks>
    public const string CertificateExpired = "node-certificate-expired";

    /// <summary>A node's certificate expires within 14 days.</summary>
    /// <remarks>Run <c>qublk node rotate NODE</c>.</remarks>
    public const string CertificateExpires = "node-certificate-expires";

    /// <summary>Automatic renewal of a node's certificate keeps failing.</summary>
    /// <remarks>
    /// Fix the cause that the finding names. <c>qublk node list</c> shows which nodes answer.
    /// </remarks>
    public const string CertificateNotRenewed = "node-certificate-not-renewed";

    /// <summary>The volume's nodes run different versions.</summary>
    /// <remarks>Finish the upgrade on all nodes; <c>qublk upgrade plan</c> gives the order.</remarks>
    public const string VersionsDiffer = "node-versions-differ";

    /// <summary>A node has replica files that belong to no volume.</summary>
    /// <remarks>
    /// List them with <c>qublk node show NODE</c>. Delete them with <c>qublk node clean NODE</c>.
    /// </remarks>
    public const string Orphans = "node-orphan-files";
}
