using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>
/// Says what a volume comes to, from the controller's forecast and the explainer's findings.
/// </summary>
internal sealed class VolumeImpact(VolumeFacts before)
{
    // From the controller's decision to the first write on the new host.
    private const int AttachMs = 1000;

    // What a writer waits for a replica before it excludes it, and the exclusion itself.
    private const int ExcludeMs = 2000;

    private readonly VolumeSituation _now = new(before);
    private bool? _isServed;

    private bool IsServed => _isServed ??= _now is { Phase: VolumePhase.Serving, CanServe: true };

    private VolumeFateView Standstill =>
        field ??= Stops(before, "stands still already") with { HasStopped = true };

    /// <summary>The volume's fate; null if the node means nothing to it.</summary>
    /// <param name="factsWithout">Gives the facts with the node unreachable, if they are needed.</param>
    public VolumeFateView? Without(
        uint lost, Func<VolumeRecord, VolumeFacts> factsWithout, FailoverForecast forecast)
    {
        VolumeRecord volume = before.Record;
        AttachmentRecord? attachment = volume.Standing == VolumeStanding.Ready ? volume.Attachment : null;
        if (attachment is not null && !IsServed)
        {
            return Standstill;
        }

        if (attachment?.Node != lost && volume.Replicas.All(replica => replica.Node != lost))
        {
            return _now.NextLoss is { Excludes: true } && _now.Voters.Any(voter => voter.Id == lost) &&
                new VolumeSituation(factsWithout(volume)).NextLoss is { Excludes: false }
                ? new VolumeFateView(volume.Name, WhatIfOutcome.StaysWritable,
                    "stays writable, but the next failure would stop it") : null;
        }

        VolumeFacts after = factsWithout(volume);
        if (attachment?.Node != lost)
        {
            return WithoutReplica(after);
        }

        var then = new VolumeSituation(after);
        bool excludes = then.Survival.GoesOn && !then.CanPromise;
        (string without, bool? isAlone) = excludes ? Exclusion(then) : ("", null);
        VolumeFateView fate = WithoutHost(lost, after, then, forecast, excludes ? ExcludeMs : 0) with
        {
            Service = attachment.Service,
        };
        return fate.Outcome == WhatIfOutcome.FailsOver
            ? fate with { Text = fate.Text + without, IsAlone = isAlone } : fate;
    }

    /// <summary>The volume's fate if a replica fails, and its host goes on.</summary>
    /// <param name="after">The facts without that replica.</param>
    public VolumeFateView WithoutReplica(VolumeFacts after)
    {
        (string volume, VolumeSituation then) = (before.Record.Name, new VolumeSituation(after));
        if (before.Record is not { Standing: VolumeStanding.Ready, Attachment: not null })
        {
            return new VolumeFateView(volume, WhatIfOutcome.Detached,
                $"is detached, and could {(then.CanRecover ? "" : "not ")}be attached")
            {
                CanAttach = then.CanRecover,
            };
        }

        if (!IsServed)
        {
            return Standstill;
        }

        switch (then.EffectOfLosing(node: null))
        {
            case AbsenceEffect.None:
                return new(volume, WhatIfOutcome.StaysWritable, "stays writable");
            case AbsenceEffect.Slower:
                return new(
                    volume, WhatIfOutcome.StaysWritable, "stays writable, more slowly until a resync ends")
                {
                    IsSlower = true,
                };
            case AbsenceEffect.Exclusion:
                (string without, bool? isAlone) = Exclusion(then);
                return new(volume, WhatIfOutcome.StaysWritable,
                    $"pauses about {ExcludeMs / 1000} s, then goes on{without}")
                {
                    IsAlone = isAlone,
                };
            default:
                return Stops(after, "stops");
        }
    }

    private static (string Text, bool? IsAlone) Exclusion(VolumeSituation then) =>
        then.Survival.Left is [{ } lone]
            ? ($" with one replica: {Outlook.Alone(then, lone)}", true) : (" without that replica", null);

    private VolumeFateView WithoutHost(
        uint lost, VolumeFacts after, VolumeSituation then, FailoverForecast forecast, int excludeMs)
    {
        VolumeRecord volume = before.Record;
        bool failsOver = forecast.TakeOvers.TryGetValue(volume.Name, out (uint? Node, long AfterMs) next);
        bool awaitsOperator = volume.Failover == FailoverPolicy.Manual && forecast.Leader is not null &&
            then is { HasEveryWrite: true, NodeToAttach: not null };
        if (!failsOver && !awaitsOperator)
        {
            return WithoutFailover(after, forecast);
        }

        // The controller counts replicas whose node is there; a writer needs them to have the data too.
        if (!then.CanRecover || _now.Replicas.Any(replica =>
            replica.NodeView?.Id == lost && _now.EffectOfLosing(replica.Node) == AbsenceEffect.Standstill))
        {
            return new VolumeFateView(volume.Name, WhatIfOutcome.Stops,
                "stops: the other replicas are not in sync, so the node that takes over could not write")
            {
                Command = OperatorCommand.Show(volume.Name).Line,
            };
        }

        // No command: manual failover is a choice, and the right one for the disk of a virtual machine.
        if (!failsOver)
        {
            return new VolumeFateView(volume.Name, WhatIfOutcome.Stops,
                $"needs a takeover, because its failover is manual; node {then.NodeToAttach} could serve " +
                "it with every acknowledged write")
            {
                NeedsTakeover = true,
            };
        }

        string? host = before.Nodes.FirstOrDefault(node => node.Id == next.Node)?.Name;
        int seconds = (int)Math.Ceiling((next.AfterMs + AttachMs + excludeMs) / 1000.0);
        string starts = volume.Attachment!.Service is { } service ? $"starts service {service}, and " : "";
        return new VolumeFateView(volume.Name, WhatIfOutcome.FailsOver, $"pauses about {seconds} s, then " +
            (host is null ? "its scheduler can attach it to another node" : $"node {host} {starts}serves it"))
        {
            NextNode = host, PauseSeconds = seconds,
        };
    }

    private static VolumeFateView WithoutFailover(VolumeFacts after, FailoverForecast forecast)
    {
        VolumeFateView found = Stops(after, "stops");
        if (forecast.Leader is null)
        {
            return found with
            {
                Text = "stops: the metadata would have no majority, so no node could take it over; that " +
                    "needs two of three voters",
                Command = OperatorCommand.ListNodes.Line,
            };
        }

        string subject = after.Service is { Node: not null } service ? service.Volumes[0].Volume
            : after.Record.Name;
        if (forecast.Notes.FirstOrDefault(note => note.Subject == subject) is { } note)
        {
            return found with { Text = $"stops: {note.Text}" };
        }

        return found;
    }

    private static VolumeFateView Stops(VolumeFacts facts, string how)
    {
        Finding finding = VolumeExplainer.Explain(facts)[0];
        return new VolumeFateView(facts.Record.Name, WhatIfOutcome.Stops, $"{how}: {finding.Text}")
        {
            Command = finding.Command,
        };
    }
}
