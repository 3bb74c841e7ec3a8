using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Key = Ublk.Cli.Apply.VolumeKeys;

namespace Ublk.Cli.Apply;

/// <content>Attachments. No step uses force: only a node's hook stops the users of a volume.</content>
internal sealed partial class ApplyPlanner
{
    // A job's attachment gives way to an attach.
    private AttachmentView? UsersAttachment => _found?.Attachment is { } now && !now.IsOfJob() ? now : null;

    private bool MustStay(bool mayMove) =>
        !mayMove && (_wanted.Settings.Failover ?? _found!.Failover) != FailoverPolicy.Manual;

    private void PlanAttachment(bool mayMove)
    {
        if (_found?.Service is { } service && (_wanted.IsDetached || _wanted.Attachment is not null))
        {
            _notes.Add($"{_wanted.Name} follows service {service}, so its attachment was not compared");
            return;
        }

        AttachmentView? now = UsersAttachment;
        if (_wanted.IsDetached && now is not null)
        {
            PlanDetachment(now);
        }

        if (_wanted.Attachment is not { Node: { } node } wanted)
        {
            return;
        }

        if (now is null)
        {
            Refuse(Key.Attachment, _room.ProblemOf(node));
            wanted = wanted.HasFrontends() ? wanted : wanted with { Ublk = true };
            Add(StepKind.Attach, $"attach it to {node} for {Frontends.Describe(wanted)}", wanted);
        }
        else if (_found!.Sharing is not null)
        {
            _notes.Add($"{_wanted.Name} is shared for a live migration, so its attachment was not compared");
        }
        else if (now.Node == node)
        {
            PlanFrontends(now, wanted);
        }
        else if (MustStay(mayMove))
        {
            // The cluster may have chosen that node, and its users may have followed.
            Refuse(Key.Attachment, _room.ProblemOfName(node));
            _notes.Add(
                $"{_wanted.Name} stays on {now.Node}, because its failover is automatic; --move brings " +
                $"it to {node}");
            PlanFrontends(now, Moved(wanted, node, now.Node));
        }
        else
        {
            PlanMove(now, wanted);
        }
    }

    private void PlanDetachment(AttachmentView now)
    {
        Refuse(Key.Attachment, ObstacleToDetaching(now));
        Add(StepKind.Detach, $"detach it from {now.Node}");
    }

    private string? ObstacleToDetaching(AttachmentView now)
    {
        if (_found!.Sharing is not null)
        {
            return "it is shared for a live migration; end that first, see 'qublk volume unshare --help'";
        }

        if (_room.IsReachable(now.Node))
        {
            return null;
        }

        return $"its node {now.Node} does not answer; if that node is down, run " +
            $"'qublk volume detach {_wanted.Name} --force'";
    }

    private void PlanMove(AttachmentView now, AttachRequest wanted)
    {
        string node = wanted.Node!;
        Refuse(Key.Attachment, _room.ProblemOf(node) ?? (_room.IsReachable(now.Node) ? null
            : $"its node {now.Node} does not answer; if that node is down, run " +
            OperatorCommand.TakeOver(_wanted.Name, node)));
        if (HasOtherFrontends(now, Moved(wanted, node, now.Node)))
        {
            Add(StepKind.Reattach,
                $"detach it from {now.Node}, and attach it to {node} for {Frontends.Describe(wanted)}",
                wanted);
        }
        else
        {
            Add(StepKind.Move, $"move it from {now.Node} to {node}", wanted);
        }
    }

    private void PlanFrontends(AttachmentView now, AttachRequest wanted)
    {
        if (HasOtherFrontends(now, wanted))
        {
            // A cordoned node would refuse the attach, after the detach.
            Refuse(Key.Attachment, _room.ProblemOf(now.Node));
            Add(StepKind.Reattach,
                $"detach it, and attach it to {now.Node} again for {Frontends.Describe(wanted)}" +
                (now.HasTls() && wanted is { Nbd: not null, TlsCert: null } ? ", without its TLS" : ""),
                wanted);
        }
        else if (wanted.HasFrontends() && !now.HasFrontends())
        {
            _notes.Add($"{_wanted.Name} is not served on {now.Node} now, so its frontends were not compared");
        }
    }

    private bool HasOtherFrontends(AttachmentView now, AttachRequest wanted) =>
        wanted.HasFrontends() && now.HasFrontends() &&
        !Frontends.AreAs(_wanted.Name, now, wanted, _room.Find(now.Node)?.Address ?? "");

    // The same frontends on another node, as a move or a failover makes them.
    private AttachRequest Moved(AttachRequest request, string from, string to) => request with
    {
        Node = to,
        Nbd = _room.Find(to) is { } node
            ? HostChoice.NbdOn(request.Nbd, _room.Find(from), node) : request.Nbd,
    };

    private void Add(StepKind kind, string text, AttachRequest attachment)
    {
        Refuse(Key.Attachment, kind == StepKind.Move ? null : attachment.RiskFor(_wanted.Name, _found));
        _steps.Add(Step(kind, text) with { Attachment = attachment });
    }
}
