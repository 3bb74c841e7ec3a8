using System.Text.Json;
using System.Xml.Linq;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Unit.Tidy;

/// <summary>Every test has a step in tests/tiers that eng/test runs without --full.</summary>
public sealed class TierTests
{
    // Tier, name, seconds, and the words of the command.
    private static readonly string[][] s_steps =
    [
        .. File.ReadLines(Repository.Full("tests/tiers"))
            .Where(line => line is not ("" or ['#' or '@' or ' ', ..])).Select(Words),
    ];

    public static TheoryData<string> Suites() =>
    [
        .. from file in Repository.Files
           where file.EndsWith(".csproj", StringComparison.Ordinal) &&
               File.ReadAllText(Repository.Full(file)).Contains("\"xunit.v3\"", StringComparison.Ordinal)
           select file.Split('/')[1],
    ];

    [Fact]
    public void EveryStepHasAKnownTierAndANameOfItsOwn()
    {
        Assert.All(s_steps, step => Assert.Matches(
            @"^(quick|demo|ci|slow|full) [a-z0-9.-]+ \d+ \S", string.Join(' ', step)));
        Assert.Distinct(s_steps.Select(step => step[1]), StringComparer.Ordinal);
    }

    // After a rename, changes would no longer select the step.
    [Fact]
    public void EveryStepHasPathsAndEachMatchesAFile()
    {
        const string Print = ". eng/test.d/steps.sh; read_steps; " +
            """for step in $(steps_of quick demo ci slow); do echo "$step ${paths_of[$step]}"; done""";
        Assert.Equal(0, TestProcess.Run("env", out string text, "-C", Repository.Root, "bash", "-ec", Print));
        string[][] steps = [.. text.Trim().Split('\n').Select(Words)];
        Assert.All(steps, step => Assert.True(step.Length > 1, $"the step {step[0]} has no paths"));
        Assert.All(steps.SelectMany(step => step[1..]).Distinct(StringComparer.Ordinal), path =>
        {
            _ = TestProcess.Run(
                "git", out string files, "-C", Repository.Root, "ls-files", "--cached", "--others",
                "--exclude-standard", "--", path);
            Assert.True(files.Trim().Length > 0, $"no file matches {path} of tests/tiers");
        });
    }

    [Fact]
    public void EveryScenarioHasATitleAKernelAndATier()
    {
        string[] run =
        [
            .. s_steps.Where(step => step[0] != "full")
                .SelectMany(step => step.SkipWhile(word => word != "eng/vm-scenario").Skip(1).Take(1))
                .SelectMany(names => names.Split(',')),
        ];
        Assert.All(
            Directory.GetFiles(Repository.Full("tests/Vm/scenarios"), "*.sh")
                .Where(path => Path.GetFileName(path) != "lib.sh"),
            path =>
            {
                Assert.Matches(@"\n# title: \S[\s\S]*\n# kernels: \S", File.ReadAllText(path));
                Assert.Contains(Path.GetFileNameWithoutExtension(path), run, StringComparer.Ordinal);
            });
    }

    [Theory]
    [MemberData(nameof(Suites))]
    public void DotnetTestSelectsTheQuickTierOfASuite(string suite)
    {
        IEnumerable<string> filters =
            from step in s_steps
            where step is ["quick", _, _, "suite", string name, ..] && name == suite
            from pair in step.Zip(step.Skip(1))
            where pair.First is "-trait" or "-trait-"
            select $"{(pair.First == "-trait" ? "--filter-trait" : "--filter-not-trait")} {pair.Second}";
        var project = XDocument.Load(Repository.Full($"tests/{suite}/Ublk.Tests.{suite}.csproj"));
        Assert.Equal(
            string.Join(' ', filters), project.Descendants("QuickTests").SingleOrDefault()?.Value ?? "");
    }

    // 'dotnet sln add' may bring it back.
    [Fact]
    public void TheSolutionHasNoConfigurationNamedDebug() => Assert.False(
        File.ReadAllText(Repository.Full("Ublk.sln")).Contains("\tDebug|", StringComparison.Ordinal),
        "remove the configuration Debug from Ublk.sln, or dotnet test runs code that is not optimized");

    // The runner itself says what each step selects.
    [Theory]
    [Trait("Kind", "Integration")]
    [MemberData(nameof(Suites))]
    public void EveryTestHasATierOrIsAMeasurementOfTheBenchmarks(string suite)
    {
        var left = MethodsOf(suite, []).ToHashSet(StringComparer.Ordinal);
        foreach (string[] step in s_steps.Where(step => step[0] != "full"))
        {
            string[] command = [.. step.SkipWhile(word => word != "suite")];
            if (command is [_, string name, .. string[] options] && name == suite)
            {
                string[] selected = MethodsOf(suite, options);
                Assert.True(selected.Length > 0, $"the step {step[1]} selects no test");
                left.ExceptWith(selected);
            }
        }

        string bench = File.ReadAllText(Repository.Full("eng/bench"));
        Assert.All(left, method => Assert.True(
            bench.Contains($"]={method.Split('.')[^1]}", StringComparison.Ordinal),
            $"no step of tests/tiers runs {method}"));
    }

    private static string[] Words(string line) => line.Split(' ', StringSplitOptions.RemoveEmptyEntries);

    private static string[] MethodsOf(string suite, string[] options)
    {
        string program = Repository.Full($"tests/{suite}/bin/Release/net11.0/Ublk.Tests.{suite}.dll");
        Assert.True(File.Exists(program), $"{suite} is not built; run: eng/test --ci --filter TierTests");
        Assert.Equal(0, TestProcess.Run(
            "dotnet", out string listed, [program, "-noColor", "-list", "methods/json", .. options]));
        return JsonSerializer.Deserialize<string[]>(listed)!;
    }
}
