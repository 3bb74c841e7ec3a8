using System.Diagnostics;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Vm;

/// <summary>
/// Every script in scenarios/ on every kernel its header names, in a machine of its own. The environment
/// decides how much: QUBLK_FULL=1 for the full counts and all kernels, QUBLK_SEED for what is random.
/// </summary>
public sealed class VmScenarioTests
{
    private const int NoLongerOffered = 77;

    private static readonly string s_seed = Environment.GetEnvironmentVariable("QUBLK_SEED") ?? "1";

    public static TheoryData<string, string> Long => RunsOf(one => one.LongKernels);

    public static TheoryData<string, string> Alone => RunsOf(one => one.RunsAlone ? one.Kernels : []);

    public static TheoryData<string, string> Short => RunsOf(one => one.RunsAlone ? [] : one.Kernels);

    [Theory]
    [Trait("Kind", "Long")]
    [MemberData(nameof(Long))]
    public Task LongScenarioHolds(string name, string kernel) => ScenarioHolds(name, kernel);

    [Theory]
    [Trait("Kind", "Alone")]
    [MemberData(nameof(Alone))]
    public Task ClusterScenarioHolds(string name, string kernel) => ScenarioHolds(name, kernel);

    [Theory]
    [MemberData(nameof(Short))]
    public async Task ScenarioHolds(string name, string kernel)
    {
        VmScenario scenario = All(Thoroughness.IsFull).Single(s => s.Name == name);
        (int code, string output) = await RunAsync(scenario, kernel);
        if (code == NoLongerOffered)
        {
            Assert.Skip($"kernel {kernel} is no longer offered by the distribution");
        }

        TestContext.Current.TestOutputHelper?.WriteLine(output);
        Assert.True(code == 0,
            $"{name} on {kernel} ended with {code}; again: " +
            $"QUBLK_SEED={s_seed} eng/vm-scenario {name} {kernel}\n{output}");
    }

    [Fact]
    public void EveryScenarioHasATitleAndAKernel()
    {
        foreach (VmScenario scenario in All(isFull: true))
        {
            Assert.NotEmpty(scenario.Title);
            Assert.NotEmpty(scenario.Kernels.Concat(scenario.LongKernels));
        }
    }

    private static async Task<(int Code, string Output)> RunAsync(VmScenario scenario, string kernel)
    {
        var start = new ProcessStartInfo(Path.Combine(Checkout.Root, "eng", "vm-scenario"))
        {
            UseShellExecute = false,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            RedirectStandardInput = true,
            WorkingDirectory = Checkout.Root,
        };
        start.ArgumentList.Add(scenario.Name);
        start.ArgumentList.Add(kernel);
        start.Environment["QUBLK_FULL"] = Thoroughness.IsFull ? "1" : "0";
        start.Environment["QUBLK_SEED"] = s_seed;
        using Process process = Process.Start(start)!;
        process.StandardInput.Close();
        Task<string> output = process.StandardOutput.ReadToEndAsync();
        Task<string> errors = process.StandardError.ReadToEndAsync();
        await process.WaitForExitAsync();
        return (process.ExitCode, await output + await errors);
    }

    private static TheoryData<string, string> RunsOf(Func<VmScenario, IEnumerable<string>> kernels) =>
        [.. All(Thoroughness.IsFull).SelectMany(one => kernels(one).Select(kernel => (one.Name, kernel)))];

    private static IEnumerable<VmScenario> All(bool isFull) =>
        Directory.EnumerateFiles(Path.Combine(Checkout.Root, "tests", "Vm", "scenarios"), "*.sh")
            .Where(path => Path.GetFileName(path) != "lib.sh")
            .Order(StringComparer.Ordinal)
            .Select(path => VmScenario.Read(path, isFull));
}
