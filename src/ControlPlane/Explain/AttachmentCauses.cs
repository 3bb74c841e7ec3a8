using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>Whether the volume exists, whether it is attached, and whether its node answers.</summary>
internal static class AttachmentCauses
{
    private const string MayBeLost =
        "reachable replicas had a power cut or a disk failure, so acknowledged writes that were not " +
        "flushed may be lost";

    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } =
        [DetachedTooFew, Silent, NotRunning, Creating, Filling, Deleting, Leaving, FrontendMissing,
            DetachedDegraded, NoFrontend, Moved, Detached, WithoutTls];

    /// <summary>Says which frontends of a served volume are not available; null if all are.</summary>
    public static string? MissingFrontendOf(VolumeSituation s)
    {
        (AttachmentRecord? wanted, AttachmentView? view) =
            (s.Facts.Record.Attachment, s.Facts.View.Attachment);
        bool lacksDevice = wanted is { IsDevice: true } && view?.Device is null;
        bool lacksNbd = wanted?.NbdAddress is not null && view?.Nbd is null;
        return (lacksDevice, lacksNbd) switch
        {
            (true, true) => "neither its device nor its NBD address is",
            (true, false) => "its device is not",
            (false, true) => "its NBD address is not",
            _ => wanted?.VhostUser is not null && view?.VhostUser is null
                ? "its vhost-user socket is not" : null,
        };
    }

    private static IEnumerable<Finding> Creating(VolumeSituation s)
    {
        if (s.Phase == VolumePhase.Creating)
        {
            string mend = s.IsCurrent
                ? "If the create command was interrupted, delete the volume and create it again: it was " +
                "never attached, so nothing that was written is lost."
                : "This may be out of date, because the metadata is unavailable.";
            yield return Findings.Of(FindingCode.Creating, Severity.Warning,
                $"volume {s.Volume} is being created: its replicas are not ready, and it cannot be " +
                $"attached yet.{NotThere(s)} {mend}",
                s.IsCurrent ? OperatorCommand.Delete(s.Volume) : OperatorCommand.Status);
        }
    }

    private static IEnumerable<Finding> Filling(VolumeSituation s)
    {
        if (s.Facts.Record is
            { Standing: VolumeStanding.Ready, IsPaused: false, Restore: null, Filling: { } source })
        {
            yield return Findings.Of(FindingCode.Filling, Severity.Warning,
                $"volume {s.Volume} is not yet filled from {Phrase.OneLine(source)}, and cannot be used " +
                "before it is. If the command that creates it was cut off, repeat it, or delete the volume.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> Deleting(VolumeSituation s)
    {
        if (s.Phase == VolumePhase.Deleting)
        {
            string mend = s.IsCurrent
                ? "Deletion finishes when their nodes are reachable or have been removed from the cluster."
                : "Deletion can finish when the metadata is available.";
            yield return Findings.Of(FindingCode.Deleting, Severity.Warning,
                $"volume {s.Volume} is being deleted: its data is discarded, and it cannot be attached any " +
                $"more, but some replica files still exist.{NotThere(s)} {mend}",
                s.IsCurrent ? OperatorCommand.Delete(s.Volume) : OperatorCommand.Status);
        }
    }

    private static IEnumerable<Finding> Detached(VolumeSituation s)
    {
        if (s is { Phase: VolumePhase.Detached, HasEveryWrite: true, Facts.Record.IsComplete: true } &&
            s.Facts.Record.Role == SiteRole.Primary && !s.Facts.Record.ImageDamage().Any() &&
            s.Deciding.All(replica => replica is { CanAnswer: true, IsBehind: false }) && !s.Excluded.Any())
        {
            yield return Findings.Of(FindingCode.Detached, Severity.Ok,
                $"{Where(s)}, and all of its {Phrase.Count(s.Deciding.Count(), "replica")} can be " +
                "reached: it can be attached, with every acknowledged write.", Attach(s));
        }
    }

    private static IEnumerable<Finding> DetachedDegraded(VolumeSituation s)
    {
        List<string> away = [.. s.Deciding.Where(replica => !replica.CanAnswer).Union(s.Excluded)
            .Select(replica => replica.Away)];
        if (s is not { Phase: VolumePhase.Detached, CanRecover: true } || s.HasEveryWrite && away.Count == 0)
        {
            yield break;
        }

        (string mend, Advice command) = Shortfall.BringBack(s);
        (string text, Advice? then) = OutlookOfAttaching(s, away, mend, command);
        yield return Findings.Of(
            FindingCode.DetachedDegraded, Severity.Warning, $"{Where(s)}, {text}.", then);
    }

    private static (string Text, Advice? Then) OutlookOfAttaching(
        VolumeSituation s, List<string> away, string mend, Advice command)
    {
        if (s.HasEveryWrite)
        {
            return ($"but {Phrase.And(away)} cannot be used now. The volume can be attached with every " +
                "acknowledged write; unavailable replicas resync later", Attach(s));
        }

        if (s.Deciding.All(replica => replica.CanAnswer))
        {
            return ($"and can be attached, but {MayBeLost}. No other replica could still have them",
                Attach(s));
        }

        return ($"and {Phrase.And(away)} cannot be used now. The volume could be attached, but " +
            $"{MayBeLost}. The unavailable replicas may have them: {mend}", command);
    }

    private static IEnumerable<Finding> DetachedTooFew(VolumeSituation s)
    {
        if (s.Phase == VolumePhase.Detached && !s.CanRecover)
        {
            (string mend, Advice command) = Shortfall.BringBack(s);
            yield return Findings.Of(FindingCode.DetachedTooFew, Severity.Critical,
                $"{Where(s)}, and cannot be attached: {Shortfall.ToBegin(s)}. Nothing is lost by waiting; " +
                $"{mend}.{Shortfall.WayOut(s)}", command);
        }
    }

    private static IEnumerable<Finding> Silent(VolumeSituation s)
    {
        if (s.Phase != VolumePhase.Silent)
        {
            yield break;
        }

        string what = $"volume {s.Volume} is attached to node {s.AttachedNode}, which does not answer node " +
            $"{s.Facts.AskedNode}: the volume may or may not be served there. ";
        if (!s.CanRecover)
        {
            (string mend, Advice command) = Shortfall.BringBack(s);
            yield return Findings.Of(FindingCode.TakeoverImpossible, Severity.Critical,
                what + $"It cannot be attached elsewhere: {Shortfall.ToBegin(s)}. Nothing is lost by " +
                $"waiting; {mend}.{Shortfall.WayOut(s)}", command);
        }
        else if (s is { IsCurrent: true, HasEveryWrite: true, Facts.Record.Attachment.Service: { } service })
        {
            yield return Findings.Of(FindingCode.AttachedSilent, Severity.Critical,
                what + $"It can go to another node only together with service {service}.",
                OperatorCommand.Service("explain", service));
        }
        else if (s is { IsCurrent: true, HasEveryWrite: true } && s.NodeToAttach is { } target)
        {
            yield return Findings.Of(FindingCode.TakeoverPossible, Severity.Critical,
                what + $"If that node is down and starting its daemon does not help, node {target} can " +
                "take the volume over: the replicas that answer have every acknowledged write. If node " +
                $"{s.AttachedNode} is only disconnected, it is fenced" +
                (s.Facts.Record.Attachment?.Nvme is null ? " and I/O on its device fails." : "."),
                OperatorCommand.TakeOver(s.Volume, target));
        }
        else if (s.Node(s.AttachedNode)?.IsReplaced() == true)
        {
            yield return Findings.Of(FindingCode.AttachedSilent, Severity.Critical,
                what + "That node was replaced, but a takeover is unsafe or impossible now: " +
                $"{WhyNoTakeOver(s)}.", OperatorCommand.Show(s.Volume));
        }
        else
        {
            string why = WhyNoTakeOver(s);
            yield return Findings.Of(FindingCode.AttachedSilent, Severity.Critical,
                what + "Enough replicas answer to attach it elsewhere, but a takeover is unsafe or " +
                $"impossible now: {why}. First start the daemon on node {s.AttachedNode}.",
                OperatorCommand.StartDaemon(s.AttachedNode!));
        }
    }

    private static string WhyNoTakeOver(VolumeSituation s)
    {
        if (!s.IsCurrent)
        {
            return "the cluster's metadata is unavailable";
        }

        if (!s.HasEveryWrite)
        {
            return $"{MayBeLost}; the unavailable replicas may have them";
        }

        return "no active node can be reached";
    }

    private static IEnumerable<Finding> WithoutTls(VolumeSituation s)
    {
        string?[] plain = [s.Facts.Record.Attachment?.Nbd, s.Facts.Record.Sharing?.Standby.Nbd];
        if (Array.Find(plain, NbdAddress.IsTcp) is { } address)
        {
            yield return Findings.Of(FindingCode.NbdWithoutTls, Severity.Note,
                $"volume {s.Volume} serves NBD at {address} without TLS, so anyone who can connect to that " +
                "port can use its data. To end that, detach it, and attach it with a unix socket, or with " +
                "--tls-cert, --tls-key and --tls-ca.", OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> NotRunning(VolumeSituation s)
    {
        if (s.Phase == VolumePhase.NotRunning)
        {
            // A detach is refused while an NVMe host waits at the other nodes.
            string mend = s.Facts.Record.Attachment is { Nvme: not null }
                ? $"{OperatorCommand.TakeOver(s.Volume, s.AttachedNode!)} serves it again"
                : $"{OperatorCommand.Detach(s.Volume)} ends the attachment";
            yield return Findings.Of(FindingCode.NotRunning, Severity.Critical,
                $"volume {s.Volume} is attached to node {s.AttachedNode}, whose daemon answers but does " +
                "not serve it: the daemon has restarted and not resumed the volume yet, or failed to start " +
                "it. I/O waits. Check the daemon's log on that node. If an attach or a detach has failed " +
                $"half way, {mend}.",
                OperatorCommand.Journal(s.AttachedNode!));
        }
    }

    private static IEnumerable<Finding> Leaving(VolumeSituation s)
    {
        if (s.Phase == VolumePhase.Serving && s.AttachedNode is { } name && s.Facts.View.Sharing is null &&
            s.Node(name) is { Standing: NodeStanding.Cordoned or NodeStanding.Draining } node)
        {
            bool isLeaving = node.Standing == NodeStanding.Draining || node.MaintenanceSince is not null;
            string how = node switch
            {
                { MaintenanceSince: not null } => "is in maintenance",
                { Standing: NodeStanding.Draining } => "is being drained",
                _ => "is cordoned",
            };
            string? target = s.IsCurrent && s.CanRecover ? s.NodeToAttach : null;
            string users = s.Facts.Record.Attachment?.Nvme is null
                ? $"its device on node {name} is then removed" : "its NVMe host follows it";
            if (s.Facts.Record.Attachment?.Service is { } service)
            {
                yield return Findings.Of(FindingCode.AttachedOnLeaving,
                    isLeaving ? Severity.Warning : Severity.Note,
                    $"volume {s.Volume} is attached to node {name}, which {how}, with service {service}.",
                    OperatorCommand.Service("move", service));
                yield break;
            }

            yield return Findings.Of(FindingCode.AttachedOnLeaving,
                isLeaving ? Severity.Warning : Severity.Note,
                $"volume {s.Volume} is attached to node {name}, which {how}: " + (target is null
                    ? "no other node can take the volume now."
                    : $"it can move to node {target} without data loss; {users}."),
                target is null ? OperatorCommand.ListNodes : OperatorCommand.Move(s.Volume, target));
        }
    }

    private static IEnumerable<Finding> FrontendMissing(VolumeSituation s)
    {
        AttachmentView? view = s.Facts.View.Attachment;
        if (s.Phase == VolumePhase.Serving && MissingFrontendOf(s) is { } what)
        {
            yield return Findings.Of(FindingCode.FrontendMissing, Severity.Warning,
                $"volume {s.Volume} is served on node {s.AttachedNode}, but {what} available" +
                $"{Phrase.InParentheses(view?.Problem)}: clients cannot reach it that way. Check the " +
                "daemon's log on that node, remove the cause, and then detach and attach the volume.",
                OperatorCommand.Journal(s.AttachedNode!));
        }
    }

    private static IEnumerable<Finding> NoFrontend(VolumeSituation s)
    {
        bool isAsked = s.Facts.Record.Attachment is { IsTemporary: false };
        bool isThere = s.Facts.View.Attachment is { Device: not null } or { Nbd: not null };
        if (s.Phase == VolumePhase.Serving && !isAsked && !isThere && s.Facts.Record.IsComplete &&
            s.Facts.Record.Role == SiteRole.Primary && s.AttachedNode is { } node)
        {
            yield return Findings.Of(FindingCode.NoFrontend, Severity.Note,
                $"volume {s.Volume} is served on node {node} with neither a device nor an NBD address: no " +
                "client can read or write it.", s.Node(node) is null || !s.IsCurrent
                    ? OperatorCommand.Show(s.Volume) : OperatorCommand.Attach(s, node));
        }
    }

    private static IEnumerable<Finding> Moved(VolumeSituation s)
    {
        if (s.Facts.HasLostIt && s.AttachedNode is { } node && node != s.Facts.AskedNode)
        {
            yield return Findings.Of(FindingCode.Moved, Severity.Note,
                $"node {s.Facts.AskedNode} has lost volume {s.Volume}, which is now attached to node " +
                $"{node}. Replicas reject any further writes from node {s.Facts.AskedNode}, and I/O fails " +
                "on any device left there.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static string NotThere(VolumeSituation s)
    {
        List<string> away = [.. s.Replicas.Where(replica => !replica.CanAnswer)
            .Select(replica => replica.Away)];
        return away.Count == 0 ? "" : $" Unavailable: {Phrase.And(away)}.";
    }

    private static string Where(VolumeSituation s) => s.IsCurrent ? $"volume {s.Volume} is not attached"
        : $"according to the metadata on node {s.Facts.AskedNode}, volume {s.Volume} is not attached";

    private static Advice Attach(VolumeSituation s)
    {
        if (!s.IsCurrent)
        {
            return OperatorCommand.Status;
        }

        if (s.Facts.Record.Role != SiteRole.Primary)
        {
            return OperatorCommand.Show(s.Volume);
        }

        return s.NodeToAttach is { } node ? OperatorCommand.Attach(s, node) : OperatorCommand.ListNodes;
    }
}
