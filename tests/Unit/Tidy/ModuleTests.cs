using System.Text.RegularExpressions;
using Xunit;

namespace Ublk.Tests.Unit.Tidy;

/// <summary>
/// Inside a project, modules depend on each other one way only (docs/internals/architecture.md#modules).
/// Between projects the compiler checks that.
/// </summary>
public sealed partial class ModuleTests
{
    // Bottom-up: a module may use those before it. The last one of a project is its top folder.
    private static readonly string[] s_modules =
    [
        "ControlPlane.Raft", "ControlPlane.Metadata", "ControlPlane.Identity", "ControlPlane.Contracts",
        "ControlPlane.Client", "ControlPlane.Control", "ControlPlane.Explain",
        "Node.Audit", "Node.Logging", "Node.Disks", "Node.Volumes", "Node.Peers", "Node.Snapshots.Storage",
        "Node.Services.Host", "Node.Admin", "Node.Hosting", "Node.Operations", "Node.Services", "Node.Access",
        "Node.Upkeep", "Node.Snapshots",
        "Node.Replicas", "Node.Standbys", "Node.Damage", "Node.Drills", "Node.Monitoring",
        "Node",
    ];

    [Fact]
    public void EveryFileUsesOnlyLowerModules()
    {
        Dictionary<string, string> sources = Repository.Files
            .Where(file => file.Split('/') is ["src", "Node" or "ControlPlane", ..])
            .Where(file => Path.GetExtension(file) == ".cs")
            .ToDictionary(
                file => file["src/".Length..], file => File.ReadAllText(Repository.Full(file)),
                StringComparer.Ordinal);
        Assert.NotEmpty(sources);
        string complaints = string.Join('\n', Complaints(sources));
        Assert.True(complaints.Length == 0, complaints);
    }

    [Theory]
    [InlineData(
        "Node/Audit/A.cs", "using Ublk.Node.Admin;\nnamespace Ublk.Node.Audit;", "not use Node.Admin")]
    [InlineData("Node/Audit/A.cs", "using static Ublk.Node.Admin.B;\nnamespace Ublk.Node.Audit;", "not use")]
    [InlineData("Node/Audit/A.cs", "namespace Ublk.Node.Audit;\nclass A : Admin.B;", "not use Node.Admin")]
    [InlineData("Node/Audit/A.cs", "namespace Ublk.Node.Admin.Audit;", "namespace Ublk.Node.Audit")]
    [InlineData("Node/Attic/A.cs", "namespace Ublk.Node.Attic;", "no known module")]
    public void AFileOutOfPlaceIsNamed(string file, string text, string expected)
    {
        var sources = new Dictionary<string, string>(StringComparer.Ordinal)
        {
            [file] = text, ["Node/Admin/B.cs"] = "namespace Ublk.Node.Admin;\ninternal class B;",
        };
        Assert.Contains(expected, Assert.Single(Complaints(sources)), StringComparison.Ordinal);
    }

    private static IEnumerable<string> Complaints(Dictionary<string, string> sources)
    {
        // A module sees its neighbours' types without a using directive, as Module.Type.
        var types = sources.SelectMany(source => Declaration().Matches(source.Value).Select(
            type => $"{FolderOf(source.Key)}.{type.Groups["type"]}")).ToHashSet(StringComparer.Ordinal);
        foreach ((string file, string text) in sources)
        {
            string folder = FolderOf(file);
            int rank = RankOf(folder);
            if (rank < 0)
            {
                yield return $"{file} is in no known module; move it, or add the module to s_modules";
                continue;
            }

            if (!text.Contains($"namespace Ublk.{folder};", StringComparison.Ordinal))
            {
                yield return $"{file} must declare namespace Ublk.{folder};";
            }

            IEnumerable<string> used = Using().Matches(text).Select(name => name.Groups["name"].Value).Concat(
                Qualified().Matches(text)
                    .Select(name => $"{file.Split('/')[0]}.{name.Groups["module"]}.{name.Groups["type"]}")
                    .Where(types.Contains));
            foreach (int other in used.Select(RankOf).Where(other => other > rank).Distinct())
            {
                yield return $"{file}: {s_modules[rank]} may not use {s_modules[other]}; move what both " +
                    "need to a lower module";
            }
        }
    }

    private static string FolderOf(string file) => Path.GetDirectoryName(file)!.Replace('/', '.');

    private static int RankOf(string name) => Array.FindIndex(s_modules, module =>
        name == module || (module.Contains('.') && name.StartsWith($"{module}.", StringComparison.Ordinal)));

    [GeneratedRegex(@"^(?:internal|public) [a-z ]+(?<type>[A-Z]\w*)", RegexOptions.Multiline)]
    private static partial Regex Declaration();

    [GeneratedRegex(@"^(?:global )?using .*?Ublk\.(?<name>[\w.]+)", RegexOptions.Multiline)]
    private static partial Regex Using();

    [GeneratedRegex(@"\b(?<module>[A-Z]\w*)\.(?=(?<type>[A-Z]\w*))")]
    private static partial Regex Qualified();
}
