using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>Something that is wrong with a node, in a few words that name no node of its own.</summary>
internal sealed record NodeTrouble(string Severity, string Text)
{
    private const int MostNames = 4;

    private static readonly TimeSpan s_soon = TimeSpan.FromDays(14);

    public static NodeTrouble NoAnswer { get; } = new(Explain.Severity.Critical, "does not answer");

    /// <summary>Most severe first. The limits are those of the volumes' findings.</summary>
    public static IEnumerable<NodeTrouble> Of(NodeView node, DateTimeOffset now)
    {
        if (!node.IsReachable)
        {
            yield return NoAnswer;
        }

        foreach (string warning in WarningsOf(node, now).OfType<string>())
        {
            yield return new(Explain.Severity.Warning, warning);
        }

        if (node.Standing != NodeStanding.Active)
        {
            yield return new(Explain.Severity.Note, ValueWords.Of(node.Standing));
        }
    }

    /// <summary>node a; nodes a and b; 5 nodes.</summary>
    public static string NamesOf(IReadOnlyList<string> nodes) => nodes.Count > MostNames
        ? $"{nodes.Count} nodes" : $"node{(nodes.Count > 1 ? "s" : "")} {Phrase.And(nodes)}";

    private static IEnumerable<string?> WarningsOf(NodeView node, DateTimeOffset now) =>
    [
        node.Unreached is { } others ? $"no link to {NamesOf(others)}" : null,
        node.FreeBytes < node.TotalBytes / 10 ? "disk nearly full" : null,
        node.DiskProblem is null ? null : "disk takes no new files",
        .. from disk in node.Disks is [{ Name: DiskRecord.FirstName }] ? [] : node.Disks ?? []
           where disk.Problem is not null || disk.FreeBytes < disk.TotalBytes / 10
           select $"disk {disk.Name} {(disk.Problem is null ? "nearly full" : ValueWords.Of(disk.State))}",
        node.LogProblem is null ? null : "its metadata log has failed",
        node is { IsLagging: true, LogProblem: null } ? "behind in the metadata" : null,
        node.SlowSyncMs is null ? null : "the disk of its metadata is slow",
        node.Duplicate is null ? null : "a second daemon had its identity",
        node.CertificateProblem is null ? null : "certificate not renewed",
        node.CertificateExpiresAt - now < s_soon ? $"certificate ends {node.CertificateExpiresAt:u}" : null,
    ];
}
