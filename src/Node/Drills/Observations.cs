using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.Replication.Runtime;

namespace Ublk.Node.Drills;

/// <summary>
/// What the coordinator has seen of the drill volume, the affected volumes and the operator's probe.
/// </summary>
internal sealed class Observations(OpenDrill drill)
{
    private const long RegionBytes = 1 << 20;

    private readonly Dictionary<string, Watched> _volumes = new(StringComparer.Ordinal);
    private readonly SortedDictionary<DrillStage, (int Runs, int Failures)> _probes = [];

    /// <summary>The nodes that had the drill volume, in order.</summary>
    public List<string> Hosts { get; } = [];

    /// <summary>The codes of the drill volume's findings since the fault was armed.</summary>
    public HashSet<string> Findings { get; } = new(StringComparer.Ordinal);

    /// <summary>The nodes whose replica of the drill volume was out of sync since then.</summary>
    public HashSet<string> Lagged { get; } = new(StringComparer.Ordinal);

    public long? MostMissingBytes { get; private set; }

    /// <summary>See <see cref="DrillMoment.InSyncNs"/>.</summary>
    public long? InSyncNs { get; private set; }

    /// <summary>The hooks and services of affected volumes that had failed at the last look.</summary>
    public IEnumerable<string> FailedUsers => _volumes.Values
        .Select(volume => FailureOfUsers(volume.Last)?.Text).OfType<string>()
        .Distinct(StringComparer.Ordinal);

    /// <summary>Why the drill's service was not known to run at the last look; null if it was.</summary>
    public string? DoubtOfService => _volumes.Values.Select(volume => volume.Last)
        .Where(volume => volume.View.Service is { } name && name == drill.Order.Request.Service)
        .SelectMany(volume => volume.Findings)
        .FirstOrDefault(finding => finding.Code == FindingCode.ServiceNotRunning)?.Text;

    /// <summary>Sentences for the report.</summary>
    public IEnumerable<string> Lines =>
    [
        .. _volumes.Values.Select(Describe),
        .. _probes.Select(probe => $"the probe failed in {probe.Value.Failures} of {probe.Value.Runs} runs " +
            $"in the stage {ValueWords.Of(probe.Key)}"),
    ];

    public void See(ClusterObservation observation, bool isArmed)
    {
        VolumeObservation? drilled = observation.DrillVolumeOf(drill.Order);
        if (drilled?.View.Attachment?.Node is { } host && Hosts.LastOrDefault() != host)
        {
            Hosts.Add(host);
        }

        if (drilled is not null && isArmed)
        {
            IReadOnlyList<ReplicaView> replicas = drilled.View.Replicas;
            Findings.UnionWith(drilled.Findings.Select(finding => finding.Code));
            Lagged.UnionWith(replicas.Where(replica => replica.Stage is not (null or ReplicaStage.InSync))
                .Select(replica => replica.Node));
            long missing = replicas.Sum(replica => replica.MissingRegions ?? 0) * RegionBytes;
            MostMissingBytes = missing > (MostMissingBytes ?? 0) ? missing : MostMissingBytes;
        }

        VolumeObservation[] affected =
            [.. observation.Volumes.Where(
                one => drill.Report.Affected.Any(named => named.Volume == one.View.Name))];
        Array.ForEach(affected, volume => Watch(volume, observation.AtNs));

        InSyncNs = drilled is { View.Health: VolumeHealth.Healthy } && affected.All(IsInSync)
            ? observation.AtNs : null;
    }

    public void HearProbe(DrillStage stage, bool hasFailed)
    {
        (int runs, int failures) = _probes.GetValueOrDefault(stage);
        _probes[stage] = (runs + 1, failures + (hasFailed ? 1 : 0));
    }

    private static Finding? FailureOfUsers(VolumeObservation volume) =>
        volume.Findings.FirstOrDefault(
            one => one.Code is FindingCode.HookFailed or FindingCode.ServiceFailed);

    // A volume whose users have failed is degraded, whatever its replicas do.
    private static bool IsInSync(VolumeObservation volume) => FailureOfUsers(volume) is null
        ? volume.View.Health is VolumeHealth.Healthy or VolumeHealth.Detached
        : volume.View.Replicas.All(replica => replica.Stage == ReplicaStage.InSync);

    private static string Describe(Watched volume)
    {
        VolumeView view = volume.Last.View;
        string?[] parts =
        [
            $"volume {view.Name} is {view.Health}",
            volume.Host is null ? null : DescribeOutage(volume),
            volume.Codes.Count == 0 ? null : $"its findings were {string.Join(", ", volume.Codes)}",
            volume.Last.Scrub?.Result is { } scrub ? $"its last scrub: {scrub}" : null,
            volume.Host is { } first && view.Attachment is { } now && now.Node != first
                ? $"it is on node {now.Node} now; to move it back: qublk " +
                    (view.Service is { } service ? $"service move {service}" : $"volume move {view.Name}") +
                    $" {first}"
                : null,
        ];
        return string.Join("; ", parts.OfType<string>());
    }

    private static string DescribeOutage(Watched volume) => volume.LongestNs == 0
        ? "it was served at every look, two a second"
        : $"it was not seen served for {(double)volume.LongestNs / DrillRules.Second:F1} s";

    private void Watch(VolumeObservation volume, long nowNs)
    {
        static bool IsServed(VolumeObservation one) =>
            one.View.Health is VolumeHealth.Healthy or VolumeHealth.Degraded;
        Watched was = _volumes.GetValueOrDefault(volume.View.Name) ??
            new Watched(volume.View.Attachment?.Node, volume, nowNs, 0, new(StringComparer.Ordinal));
        was.Codes.UnionWith(volume.Findings
            .Where(finding => finding.Severity is Severity.Warning or Severity.Critical)
            .Select(finding => finding.Code));
        _volumes[volume.View.Name] = was with
        {
            Last = volume,
            ServedNs = IsServed(volume) ? nowNs : was.ServedNs,
            LongestNs = IsServed(volume) && IsServed(was.Last) ? was.LongestNs
                : Math.Max(was.LongestNs, nowNs - was.ServedNs),
        };
    }

    private sealed record Watched(
        string? Host, VolumeObservation Last, long ServedNs, long LongestNs, SortedSet<string> Codes);
}
