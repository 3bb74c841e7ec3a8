using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Drills.Reports;

namespace Ublk.Node.Drills;

/// <summary>Finds drills and their reports, on whichever node they are.</summary>
internal sealed class DrillArchive
{
    private const int ListedReports = 20;
    private const int PartBytes = 1 << 20;

    private readonly DrillContext _services;

    /// <summary>Creates the archive, and sets the handlers for other nodes' questions.</summary>
    /// <param name="running">The drill that this node coordinates now; null for none.</param>
    public DrillArchive(DrillContext services, Func<DrillView?> running)
    {
        _services = services;
        services.Context.Rpcs.Map(
            DrillRpcs.List, (_, _) => Task.FromResult(ListHere(running())));
        services.Context.Rpcs.Map(
            DrillRpcs.File, (request, _) => Task.FromResult(ReadHere(request)));
    }

    public static DrillView ViewOf(DrillReport report) => new()
    {
        Id = report.Id, Scenario = report.Scenario, Level = report.Level, Coordinator = report.Coordinator,
        Node = report.Fault?.Node, Stage = DrillStage.Done, Affected = report.Affected,
        Prechecks = report.Prechecks, Verdict = report.Verdict,
    };

    /// <summary>A drill whose report is on this node.</summary>
    public DrillView StoredView(string drill) =>
        ViewOf(ReportStore.Parse(File.ReadAllBytes(PathOf(drill, "report.json")))) with
        {
            Directory = _services.Files.Reports.PathOf(drill),
        };

    public async Task<DrillsView> ListAsync() => Merge(await Task.WhenAll(_services.Nodes.Select(async node =>
        (node, await _services.TryAsync(node.Id, DrillRpcs.List, Nothing.Value)))));

    /// <summary>Joins the lists of all nodes; the list of one that did not answer is null.</summary>
    public static DrillsView Merge(IEnumerable<(NodeRecord Node, DrillsView? List)> answers)
    {
        DrillsView[] all = [.. answers.Select(one => one.List ?? new DrillsView([], [], [one.Node.Name]))];
        return new DrillsView(
            [.. all.SelectMany(one => one.Drills).OrderBy(drill => drill.Id, StringComparer.Ordinal)],
            [.. all.SelectMany(one => one.ForbiddenOn)], [.. all.SelectMany(one => one.Unreached)]);
    }

    public async Task<FilePart> ReadAsync(PeerFileRequest request)
    {
        if (Directory.Exists(_services.Files.Reports.PathOf(request.Drill)))
        {
            return ReadHere(request);
        }

        await foreach (Task<FilePart?> answer in Task.WhenEach(
            _services.Nodes.Select(node => _services.TryAsync(node.Id, DrillRpcs.File, request))))
        {
            if (await answer is { } part)
            {
                return part;
            }
        }

        throw new CommandException(ExitCode.NotFound,
            $"no node that answers has a report of drill {request.Drill}", "see 'qublk drill status'");
    }

    private DrillsView ListHere(DrillView? running)
    {
        List<DrillView> drills = running is null ? [] : [running];
        foreach (string id in _services.Files.Reports.Ids.TakeLast(ListedReports)
            .Where(id => id != running?.Id))
        {
            try
            {
                drills.Add(StoredView(id));
            }
            catch (Exception damaged) when (ExitCodes.Of(damaged) is not null)
            {
                drills.Add(new DrillView
                {
                    Id = id, Scenario = "unreadable", Level = 0, Stage = DrillStage.Done, Affected = [],
                    Prechecks = [], Coordinator = _services.Cluster.Node.Identity.Name,
                    Steps = [damaged.Message],
                });
            }
        }

        return new DrillsView(
            drills, _services.Files.IsForbidden ? [_services.Cluster.Node.Identity.Name] : [], []);
    }

    private FilePart ReadHere(PeerFileRequest request)
    {
        using FileStream file = File.OpenRead(PathOf(request.Drill, request.Name));
        file.Position = (long)Math.Min(request.Offset, (ulong)file.Length);
        byte[] part = new byte[Math.Min(PartBytes, file.Length - file.Position)];
        file.ReadExactly(part);
        return new FilePart(Convert.ToBase64String(part));
    }

    private string PathOf(string drill, string name)
    {
        string path =
            Path.Combine(_services.Files.Reports.PathOf(DrillRules.Id(drill)), DrillRules.FileName(name));
        return File.Exists(path) ? path : throw new CommandException(
            ExitCode.NotFound, $"this node has no {name} of drill {drill}", "see 'qublk drill status'");
    }
}
