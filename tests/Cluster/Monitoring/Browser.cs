using System.Diagnostics;
using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>A page in Chromium. Its steps are the functions in tests/Browser/steps.js.</summary>
internal sealed class Browser : IAsyncDisposable
{
    private static readonly string s_folder = Path.Combine(Checkout.Root, "tests", "Browser");
    private static readonly TimeSpan s_limit = TimeSpan.FromMinutes(4);

    private readonly Process _driver;
    private readonly Task<string> _errors;

    /// <summary>Starts Chromium; skips the test if a program is missing.</summary>
    public Browser()
    {
        (string? node, string? chromium) = (Find("node"), Find("chromium"));
        Assert.SkipWhen(node is null || chromium is null, "the page's tests need Node.js and chromium");
        Assert.SkipUnless(Directory.Exists(Path.Combine(s_folder, "node_modules")),
            "the status page's tests need their packages: npm ci --prefix tests/Browser");
        _driver = new TestProcess(node, Path.Combine(s_folder, "driver.js"), chromium).Start();
        _errors = _driver.StandardError.ReadToEndAsync();
    }

    /// <summary>Runs a step, and asserts that it succeeds.</summary>
    /// <param name="step">Its name, and its arguments.</param>
    public async Task DoAsync(params string[] step)
    {
        await _driver.StandardInput.WriteLineAsync(JsonSerializer.Serialize(step));
        string? line = await _driver.StandardOutput.ReadLineAsync().WaitAsync(s_limit);
        string? problem = line is null ? $"the driver has ended: {await _errors}"
            : JsonSerializer.Deserialize<string>(line);
        Assert.True(problem is null, $"{string.Join(' ', step)}: {problem}");
    }

    public async ValueTask DisposeAsync()
    {
        _driver.StandardInput.Close();
        await _driver.WaitForExitAsync().WaitAsync(TimeSpan.FromSeconds(20))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _driver.Kill(entireProcessTree: true);
        _driver.Dispose();
    }

    private static string? Find(string program) => (Environment.GetEnvironmentVariable("PATH") ?? "")
        .Split(':').Select(folder => Path.Combine(folder, program)).FirstOrDefault(File.Exists);
}
