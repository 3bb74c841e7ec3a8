using System.Security.Cryptography.X509Certificates;
using System.Text;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Audit;
using Ublk.Node.Drills.Reports;
using Ublk.Node.Operations;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills;

/// <summary>
/// Ends a drill: collects the evidence, removes the drill volume, and stores and announces the report.
/// </summary>
internal sealed class DrillClosing(DrillContext services, OpenDrill drill)
{
    private const int Comparisons = 10;

    private readonly PeerDrillRequest _request = drill.Order;

    public async Task<DrillReport> JudgeAsync(DrillMachine machine, DrillWatch watch, long beganNs)
    {
        long stoppedNs = BootClock.NowNs;
        string[] running = await services.TellAllAsync(DrillRpcs.StopLoad, _request);
        if (services.Cluster.Metadata.State.Volume(DrillVolume.Name)?.Attachment is { } attachment)
        {
            // If this fails, the judge counts the blocks as undecided.
            _ = await services.TryAsync(
                _request.Roles.NvmeClient ?? attachment.Node, DrillRpcs.Sweep, _request);
        }

        bool isComplete = await watch.DrainAsync() &&
            !drill.Nodes.Any(node => running.Contains(node.Name, StringComparer.Ordinal));
        await watch.CompareClocksAsync();
        _ = await services.TellAllAsync(DrillRpcs.Close, _request);
        bool? areEqual = machine.InSyncNs is null ? null : await CompareImagesAsync();
        NodeEvidence[] nodes = await Task.WhenAll(watch.Evidence.Select(WithRecordsAsync));
        var review = new DrillReview(new DrillEvidence(drill, machine, watch.Seen)
        {
            Nodes = nodes, BeganNs = beganNs, StoppedNs = stoppedNs, IsHistoryComplete = isComplete,
            AreImagesEqual = areEqual, Fault = watch.Moment.Fault, Service = watch.Service,
        });
        DrillReport report = review.Report();
        bool keeps = report.Verdict == Verdict.Fail || machine.IsStuck;
        string? left =
            await ExitCodes.ProblemOfAsync(services.ReleaseVolumeAsync(_request.VolumeId, !keeps));
        if (keeps || left is not null)
        {
            string note =
                $"volume {DrillVolume.Name} is left ({left ?? "as evidence"}) and blocks new drills; " +
                "to delete it: qublk drill clean";
            report = report with { Observations = [.. report.Observations, note] };
        }

        return await SaveAsync(report, review.History.ToJsonLines(), nodes);
    }

    /// <summary>Closes a drill that has neither fault nor load.</summary>
    public async Task<DrillReport> CloseAsync(RehearsalResult result)
    {
        NodeEvidence own = await WithRecordsAsync(new NodeEvidence(drill.Nodes[0], default, [], null));
        return await SaveAsync(
            drill.Report with
            {
                Verdict = result.Verdict, Point = result.Point,
                Reasons = result.Verdict == Verdict.Pass ? [] : [result.Text],
                Shown = result.Verdict == Verdict.Pass ? [_request.Scenario.Proves, result.Text] : [],
                NotShown = [_request.Scenario.NotShown],
                Nodes = [new ReportNode(own.Node.Name, own.Node.Version, 0, own.Head)],
            },
            [], [own]);
    }

    // Images may differ while a replica outside the quorum has not applied the last writes, or has left.
    private async Task<bool?> CompareImagesAsync()
    {
        for (int i = 0; i < Comparisons; i++)
        {
            string?[] digests = await Task.WhenAll(
                _request.Roles.Replicas.Select(node => services.TryAsync(node, DrillRpcs.Digest, _request)));
            if (digests.Any(digest => digest is null))
            {
                return null;
            }

            if (digests.All(digest => digest == digests[0]))
            {
                return true;
            }

            await Task.Delay(TimeSpan.FromMilliseconds(500), services.Time);
        }

        ObservedCluster now = await services.Cluster.LookAsync(CancellationToken.None);
        return now.State.Volume(DrillVolume.Name) is { } volume && now.ViewOf(volume).Replicas.All(
            replica => replica.Stage == Replication.Runtime.ReplicaStage.InSync) ? false : null;
    }

    private async Task<NodeEvidence> WithRecordsAsync(NodeEvidence node)
    {
        List<AuditRecord> records = [];
        AuditPage? page;
        do
        {
            var request = new AuditRequest(records.LastOrDefault()?.Seq ?? node.Node.AuditSeq);
            page = await services.TryAsync(node.Node.Id, AuditLog.Rpc, request);
            records.AddRange(page?.Records ?? []);
        }
        while (page is { HasMore: true, Records.Count: > 0 });
        return node with { Records = records, Head = page?.Head };
    }

    private async Task<DrillReport> SaveAsync(DrillReport report, byte[] history, NodeEvidence[] nodes)
    {
        report = report with { EndedAt = services.Time.GetUtcNow() };
        byte[] events = Encoding.UTF8.GetBytes(string.Concat(
            nodes.SelectMany(node => node.Records).Select(record => AuditChain.LineOf(record) + '\n')));
        string stored = "could not be stored";
        try
        {
            NodeDirectory own = services.Cluster.Running.Directory;
            using X509Certificate2 signer = own.LoadCertificate();
            stored = "has SHA-256 " +
                services.Files.Reports.Save(report, history, events, signer, own.LoadAuthority());
            if (report.Verdict == Verdict.Pass)
            {
                await LastSuccessStore.TellDrillAsync(services.Cluster.Node, report.Scenario, report.EndedAt);
            }

            return report;
        }
        finally
        {
            // Root on this node could sign another report, but cannot change what the other nodes record.
            _ = await services.TellAllAsync(DrillRpcs.Note, new VerdictNote(report.Id,
                $"{report.Scenario}: {ReportText.WordOf(report.Verdict)}; its report on node " +
                $"{report.Coordinator} {stored}"));
            if (report.Verdict != Verdict.Pass)
            {
                // Only here, so that operators are told once.
                _ = await ExitCodes.ProblemOfAsync(services.RecordAsync(
                    report.Id,
                    report.Verdict == Verdict.Fail ? EventKinds.DrillFailed : EventKinds.DrillInconclusive,
                    $"drill {report.Scenario}: {ReportText.WordOf(report.Verdict)}: " +
                    $"{string.Join("; ", report.Reasons)}; see 'qublk drill report {report.Id}'"));
            }
        }
    }
}
