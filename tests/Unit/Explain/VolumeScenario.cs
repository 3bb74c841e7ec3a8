namespace Ublk.Tests.Unit.Explain;

/// <summary>A state of a volume that must be explained correctly.</summary>
/// <param name="Name">Name of its golden file.</param>
/// <param name="Health">The expected health.</param>
internal sealed record VolumeScenario(string Name, string Health, FactsBuilder Story)
{
    public static IReadOnlyList<VolumeScenario> All { get; } =
    [
        .. AttachmentScenarios.All, .. ReplicaScenarios.All, .. ClusterScenarios.All, .. WitnessScenarios.All,
        .. StandbyScenarios.All, .. NvmeScenarios.All, .. ServiceScenarios.All,
    ];
}
