using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>Whether a volume's NVMe host reaches it now, and would after a failover.</summary>
internal static class NvmeCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } =
    [
        Fenced, SecondMachine, WriterUnreached, SecretRefused, SecretsDiffer, PathMissing, SlowKeepAlive,
        Unconnected, WithoutSecret,
    ];

    /// <summary>Whether the host is connected, but none of its requests can succeed.</summary>
    public static bool IsHostStopped(VolumeSituation s) => Fenced(s).Any() || WriterUnreached(s).Any();

    public static bool HasSecondMachine(VolumeSituation s) => SecondMachine(s).Any();

    private static NvmeView? ExportOf(VolumeSituation s) => s.Facts.View.Attachment?.Nvme;

    private static NvmePathView[] Connected(VolumeSituation s) =>
        [.. ExportOf(s)?.Paths.Where(path => path.IsConnected()) ?? []];

    private static IEnumerable<Finding> Fenced(VolumeSituation s)
    {
        if (Connected(s).Any(path => path.State == NvmePathState.Fenced))
        {
            yield return Findings.Of(FindingCode.NvmeHostFenced, Severity.Critical,
                $"the NVMe host of volume {s.Volume} gets I/O errors, because what it has cached may no " +
                "longer match the volume. On that host, run " +
                $"'nvme disconnect -n {ExportOf(s)!.Subsystem}', unmount the volume, connect again, " +
                "and check its data.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> WithoutSecret(VolumeSituation s)
    {
        if (ExportOf(s) is { SecretFingerprint: null })
        {
            yield return Findings.Of(FindingCode.NvmeWithoutSecret, Severity.Note,
                $"volume {s.Volume} has no NVMe secret, so anybody who reaches a node and knows the host's " +
                "NQN can use it. To end that, detach it, and attach it with --nvme-secret FILE.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> SecondMachine(VolumeSituation s)
    {
        if (ExportOf(s) is { RefusedAddress: { } address } export)
        {
            yield return Findings.Of(FindingCode.NvmeSecondMachine, Severity.Critical,
                $"volume {s.Volume} refuses the machine at {address}, because another machine with the " +
                $"same NQN has used it. On the refused one, run 'nvme disconnect -n {export.Subsystem}', " +
                "and replace its /etc/nvme/hostnqn and /etc/nvme/hostid. If it is to take the other's " +
                $"place instead, switch that one off, run {OperatorCommand.Detach(s.Volume)}, and attach " +
                "the volume again.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> WriterUnreached(VolumeSituation s)
    {
        if (s is { Phase: VolumePhase.Serving, CanServe: true } && Connected(s) is [_, ..] paths &&
            paths.All(path => path.Node != s.AttachedNode))
        {
            NvmePathView? other = paths.FirstOrDefault(
                path => s.Node(path.Node) is { IsReachable: true, Standing: NodeStanding.Active });
            yield return Findings.Of(FindingCode.NvmeWriterUnreached, Severity.Critical,
                $"the NVMe host of volume {s.Volume} is not connected to node {s.AttachedNode}, which " +
                "serves it, so its requests wait. Repair that link, or move the volume to another node.",
                other is not null && s is { IsCurrent: true, HasEveryWrite: true }
                    ? OperatorCommand.Move(s.Volume, other.Node) : OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> SecretRefused(VolumeSituation s)
    {
        if (ExportOf(s)?.SecretRefusal is { } last && Connected(s).All(path => path.Node != s.AttachedNode))
        {
            yield return Findings.Of(FindingCode.NvmeSecretRefused, Severity.Warning,
                $"at {last.At:u}, volume {s.Volume} refused the NVMe host at {last.Address}, because " +
                $"{last.Reason}. Connect it with the volume's secret, or detach the volume, and attach it " +
                "with --nvme-secret and the host's secret.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> SecretsDiffer(VolumeSituation s)
    {
        if (Connected(s).Length == 0 && s.Facts.WithOtherNvmeSecret.FirstOrDefault() is { } other)
        {
            yield return Findings.Of(FindingCode.NvmeSecretsDiffer, Severity.Warning,
                $"volumes {s.Volume} and {other} ask their NVMe host for different secrets, so its connect " +
                $"command reaches only one of them. If it does not reach {s.Volume}, detach {s.Volume}, " +
                "and attach it with --nvme-secret and the host's secret.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> PathMissing(VolumeSituation s)
    {
        if (ExportOf(s) is not { Paths: var paths })
        {
            yield break;
        }

        string[] missing =
        [
            .. paths.Where(path => path.State == NvmePathState.Unconnected && path.Node != s.AttachedNode)
                .Select(path => $"node {path.Node}"),
        ];
        if (missing.Length > 0 && Connected(s).Length > 0)
        {
            yield return Findings.Of(FindingCode.NvmePathMissing, Severity.Warning,
                $"the NVMe host of volume {s.Volume} is not connected to {Phrase.And(missing)}, and " +
                "could not follow the volume there. Repeat its connect command, which adds new paths.",
                OperatorCommand.Show(s.Volume));
        }
        else if (paths.Count < Math.Min(2, s.Replicas.Count))
        {
            yield return Findings.Of(FindingCode.NvmePathMissing, Severity.Warning,
                $"volume {s.Volume} cannot fail over, because too few nodes serve NVMe/TCP. Turn the " +
                "setting nvme on for each node, and then repeat the host's connect command.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> SlowKeepAlive(VolumeSituation s)
    {
        if (Connected(s).Any(path => path.KeepAliveMs is 0 or > NvmeView.KeepAliveSeconds * 1000))
        {
            yield return Findings.Of(FindingCode.NvmeSlowKeepAlive, Severity.Warning,
                $"the NVMe host of volume {s.Volume} has no keep-alive timeout of " +
                $"{NvmeView.KeepAliveSeconds} s, so it would wait longer for a node that dies. At its next " +
                "pause, disconnect it, and connect it with the command that the volume shows.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> Unconnected(VolumeSituation s)
    {
        if (ExportOf(s) is { SecretRefusal: null } && Connected(s).Length == 0)
        {
            yield return Findings.Of(FindingCode.NvmeUnconnected, Severity.Note,
                $"the NVMe host of volume {s.Volume} is connected to no node that answers. The volume " +
                "shows the command that connects it.",
                OperatorCommand.Show(s.Volume));
        }
    }
}
