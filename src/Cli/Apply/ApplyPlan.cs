using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Apply;

/// <summary>
/// The kinds of steps, in the order in which they are done. A volume gains replicas before it loses any, has
/// its settings and size when it is attached, and nothing is deleted unless all else has succeeded.
/// </summary>
internal enum StepKind
{
    /// <summary>
    /// Changes nothing: the volume's further steps are known when a change under way has ended.
    /// </summary>
    Wait,
    Create,
    CreateStandby,
    SetStandby,
    Set,
    Label,
    /// <summary>Changes the wanted number of replicas, of a volume that has one.</summary>
    SetReplicas,
    ReplaceReplica,
    AddReplica,
    RemoveReplica,
    SetQuorum,
    Resize,
    DeleteService,
    Detach,
    Move,
    /// <summary>Detaches, and attaches with other frontends.</summary>
    Reattach,
    Attach,
    SetService,
    CreateService,
    DeleteSchedule,
    SetSchedule,
    Delete,
}

/// <summary>One change of one volume, service or schedule.</summary>
/// <param name="Found">The volume as it is; null if it does not exist yet.</param>
/// <param name="Text">What it does, in words.</param>
internal sealed record ApplyStep(StepKind Kind, VolumeSpec Wanted, VolumeView? Found, string Text)
{
    /// <summary>The replica that leaves; 0 for none.</summary>
    public uint Leaving { get; init; }

    /// <summary>The node of a new replica, and the write quorum after the step.</summary>
    public ReplicaRequest Replica { get; init; } = new();

    /// <summary>Where and how the volume is attached after the step.</summary>
    public AttachRequest Attachment { get; init; } = new();

    /// <summary>Whether consent to this step covers a step of a later plan for the same volume.</summary>
    public bool Covers(ApplyStep later) =>
        later.Wanted.Title == Wanted.Title && later.Kind == Kind && later.Leaving == Leaving &&
        (Found is null || later.Found?.Id == Found.Id) &&
        later.Found?.Replicas.Any(one => one.IsWanted() && one.Node == Replica.Node) != true;

    /// <summary>The step of a later plan that this one covers, on the node that this one has named.</summary>
    /// <returns>Null if it is not due any more.</returns>
    public ApplyStep? DueIn(ApplyPlan later)
    {
        if (later.Steps.FirstOrDefault(Covers) is not { } step)
        {
            return null;
        }

        if (step.Replica.Node == Replica.Node)
        {
            return step;
        }

        return step with { Text = Text, Replica = step.Replica with { Node = Replica.Node } };
    }

    public override string ToString() => $"{(Wanted.IsVolume ? Wanted.Name : Wanted.Title)}: {Text}";
}

/// <summary>What it takes to bring volumes to a described state.</summary>
/// <param name="Problems">What is impossible. If there is any, no step may be done.</param>
/// <param name="Notes">What differs, but is left as it is on purpose.</param>
internal sealed record ApplyPlan(
    IReadOnlyList<ApplyStep> Steps, IReadOnlyList<FileProblem> Problems, IReadOnlyList<string> Notes)
{
    /// <summary>Whether its problems may come from a node that did not answer.</summary>
    public bool IsInDoubt { get; init; }

    /// <summary>The first change under way that holds up further steps; null for none.</summary>
    public ApplyStep? Awaited => Steps is [{ Kind: StepKind.Wait } first, ..] ? first : null;

    /// <summary>Whether the volumes are as described.</summary>
    public bool IsEmpty => Steps.Count == 0 && Problems.Count == 0;

    /// <summary>Whether nothing but deletions is left to do.</summary>
    public bool OnlyDeletes => Steps.All(step => step.Kind == StepKind.Delete) && Problems.Count == 0;
}
