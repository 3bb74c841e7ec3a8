namespace Ublk.ControlPlane.Contracts;

/// <summary>What is wrong with the cluster now.</summary>
/// <param name="Severity">ok, warning or critical.</param>
/// <param name="Text">The worst of it, as a human-readable clause.</param>
/// <param name="Problems">Each problem once, however many volumes it concerns; critical ones first.</param>
internal sealed record HealthView(string Severity, string Text, IReadOnlyList<HealthProblem> Problems);

/// <summary>Something that is wrong with some nodes or volumes.</summary>
/// <param name="Severity">warning or critical.</param>
/// <param name="Subject">Who has it, human-readable.</param>
/// <param name="Text">What it is, as a human-readable clause.</param>
internal sealed record HealthProblem(string Severity, string Subject, string Text)
{
    /// <summary>For volumes, the word that finds them on the status page: mostly a finding's code.</summary>
    public string? Filter { get; init; }

    /// <summary>What to type; absent if the problem only follows from another.</summary>
    public string? Command { get; init; }

    /// <summary>The node on whose host the command must be run; absent if any will do.</summary>
    public string? RunOn { get; init; }
}
