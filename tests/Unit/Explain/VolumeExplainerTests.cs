using System.Reflection;
using System.Text;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.Tests.Unit.Tidy;
using Xunit;

namespace Ublk.Tests.Unit.Explain;

/// <summary>
/// Every state of a volume is explained exactly as in its golden file. With QUBLK_GOLDEN=write the files are
/// rewritten and the tests fail, so that such a run is not mistaken for a pass.
/// </summary>
public sealed class VolumeExplainerTests
{
    private const string Folder = "Explain/golden";

    private static readonly bool s_writes =
        Environment.GetEnvironmentVariable("QUBLK_GOLDEN") is "write";

    public static TheoryData<string> Names => [.. VolumeScenario.All.Select(scenario => scenario.Name)];

    [Theory]
    [MemberData(nameof(Names))]
    public void IsExplainedAsTheGoldenFileSays(string name)
    {
        VolumeFacts facts = Scenario(name).Story.Facts;
        byte[] text = Encoding.UTF8.GetBytes(Render(VolumeExplainer.Explain(facts)));
        if (s_writes)
        {
            File.WriteAllBytes(Repository.Full($"tests/Unit/{Folder}/{name}.txt"), text);
            Assert.Fail($"{name}.txt was written, not compared: read it, build, run without QUBLK_GOLDEN");
        }

        string path = Path.Combine(AppContext.BaseDirectory, Folder, $"{name}.txt");
        Assert.True(File.Exists(path), $"no {Folder}/{name}.txt; QUBLK_GOLDEN=write makes it");
        byte[] golden = File.ReadAllBytes(path);
        Assert.True(golden.AsSpan().SequenceEqual(text),
            $"{name} is explained otherwise:\n{Encoding.UTF8.GetString(text)}" +
            $"where the golden file says:\n{Encoding.UTF8.GetString(golden)}");
    }

    [Theory]
    [MemberData(nameof(Names))]
    public void HealthIsTheWorstThatIsSo(string name)
    {
        VolumeScenario scenario = Scenario(name);
        Assert.Equal(scenario.Health, VolumeHealth.Of(scenario.Story.Facts));
        ExplanationRules.AssertHold(scenario.Story.Facts);
    }

    [Fact]
    public void EveryGoldenFileHasItsScenario()
    {
        IEnumerable<string> files = Repository.Files
            .Where(file => file.StartsWith($"tests/Unit/{Folder}/", StringComparison.Ordinal))
            .Select(file => Path.GetFileNameWithoutExtension(file));
        Assert.Equal(
            VolumeScenario.All.Select(scenario => scenario.Name).Order(StringComparer.Ordinal),
            files.Order(StringComparer.Ordinal), StringComparer.Ordinal);
    }

    [Fact]
    public void EveryKindOfFindingIsInSomeScenario()
    {
        var seen = VolumeScenario.All
            .SelectMany(scenario => VolumeExplainer.Explain(scenario.Story.Facts))
            .Concat(ServiceCauses.Of(ServiceScenarios.Running))
            .Select(finding => finding.Code).ToHashSet(StringComparer.Ordinal);
        Assert.Equal(
            ExplanationRules.Codes.Order(StringComparer.Ordinal), seen.Order(StringComparer.Ordinal),
            StringComparer.Ordinal);
    }

    // A scenario could describe a state that no real node reports.
    [Fact]
    public void EveryKindOfFindingIsLookedForAtRealNodes()
    {
        string tests = string.Concat(Repository.Files
            .Where(file => file.StartsWith("tests/Unit/Operations/", StringComparison.Ordinal) ||
                file.StartsWith("tests/Cluster/Snapshots/", StringComparison.Ordinal) ||
                file.StartsWith("tests/Cluster/Safeguards/", StringComparison.Ordinal) ||
                file.StartsWith("tests/Cluster/Services/", StringComparison.Ordinal) ||
                file.StartsWith("tests/Cluster/Backups/", StringComparison.Ordinal) ||
                file.StartsWith("tests/Cluster/Nvme/", StringComparison.Ordinal) ||
                file.StartsWith("tests/Cluster/Standbys/", StringComparison.Ordinal) ||
                file.StartsWith("tests/Cluster/Findings/", StringComparison.Ordinal))
            .Select(file => File.ReadAllText(Repository.Full(file))));
        Assert.Empty(typeof(FindingCode).GetFields(BindingFlags.Public | BindingFlags.Static)
            .Where(code => !tests.Contains($"FindingCode.{code.Name}", StringComparison.Ordinal) &&
                !tests.Contains($"\"{code.GetRawConstantValue()}\"", StringComparison.Ordinal))
            .Select(code => code.Name));
    }

    [Fact]
    public void CodesAreDistinctAndKebabCase()
    {
        List<string> codes = [.. typeof(FindingCode).GetFields(BindingFlags.Public | BindingFlags.Static)
            .Select(field => (string)field.GetRawConstantValue()!)];
        Assert.Equal(codes.Count, codes.Distinct(StringComparer.Ordinal).Count());
        Assert.All(codes, code => Assert.Matches("^[a-z]+(-[a-z]+)*$", code));
    }

    private static VolumeScenario Scenario(string name) =>
        VolumeScenario.All.Single(scenario => scenario.Name == name);

    private static string Render(IReadOnlyList<Finding> findings)
    {
        var text = new StringBuilder();
        foreach (Finding finding in findings)
        {
            text.Append(finding.Severity).Append(' ').Append(finding.Code).Append(": ").Append(finding.Text)
                .Append('\n');
            if (finding.Command is { } command)
            {
                string where = finding.RunOn is { } node ? $"on node {node}: " : "";
                text.Append("  -> ").Append(where).Append(command).Append('\n');
            }
        }

        return text.ToString();
    }
}
