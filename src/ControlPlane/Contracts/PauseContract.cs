namespace Ublk.ControlPlane.Contracts;

/// <summary>A request to end the pause of a volume.</summary>
/// <param name="Resumes">
/// Whether its standby or restore goes on, and overwrites it. Otherwise it becomes an ordinary volume with
/// its present contents.
/// </param>
/// <param name="IsPlan">Only report which volumes it concerns.</param>
internal sealed record ResolutionRequest(bool Resumes, bool IsPlan = false);

/// <summary>The end of a pause.</summary>
/// <param name="Volumes">The volumes that were paused together; empty if the volume was not paused.</param>
/// <param name="Job">The job that repeats their rollback or clone; absent for none.</param>
internal sealed record ResolutionView(IReadOnlyList<string> Volumes, JobView? Job = null);
