using System.IO.Compression;
using System.Text.RegularExpressions;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Api;

/// <summary>
/// Follows docs/integrate/api.md outside the checkout, from eng/nuget to an attached volume.
/// </summary>
public sealed class NuGetTests : IDisposable
{
    private readonly DirectoryInfo _home = Directory.CreateTempSubdirectory("ublk-nuget-");

    private string Feed => Path.Combine(_home.FullName, "feed");

    public void Dispose() => _home.Delete(recursive: true);

    [Fact]
    [Trait("Kind", "Delivery")]
    public async Task TheSamplesRunFromThePackages()
    {
        string[] packages = (await RunAsync($"'{Checkout.Root}/eng/nuget' --output '{Feed}'", isUser: false))
            .Output.Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.Equal(3, packages.Length);
        Assert.All(packages, IsComplete);

        string manual = await File.ReadAllTextAsync(Path.Combine(Checkout.Root, "docs/integrate/api.md"));
        await File.WriteAllTextAsync(
            Path.Combine(_home.FullName, "nuget.config"),
            Block(manual, "xml").Replace("/path/to/artifacts/nuget", Feed));
        string steps = Block(manual, "sh");
        string[] attach = await BuildAsync("attach", steps), watch = await BuildAsync("watch", steps);
        string[] wire = await BuildAsync("wire", steps.Replace("Ublk.Client", "Ublk.Wire"));
        Assert.Equal("930E0764: Sync through 100\n", (await Qublk.RunAsync(wire, "")).Done().Output);

        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            string run = cluster.Alpha.Run;
            Assert.Contains(
                cluster.Beta.SocketOf("db"), (await Qublk.RunAsync(attach, run, "db", "beta")).Done().Output);
            await TestCluster.UntilServedAsync(cluster.Gamma, "db", cluster.Beta);
            _ = (await Qublk.RunAsync(attach, run, "db", "beta")).Refused(6, "db");
            await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");
            string said = (await Qublk.RunAsync(watch, run, "db")).Done().Output;
            Assert.Matches("(?s)^scrub .*: done\n.*volume-created: ", said);
        });
    }

    private static string Block(string manual, string language) =>
        Regex.Match(manual, $"(?s)```{language}\n(.*?)```").Groups[1].Value;

    private static void IsComplete(string package)
    {
        string name = Regex.Match(Path.GetFileName(package), @"^Ublk\.\w+").Value;
        using ZipArchive files = ZipFile.OpenRead(package);
        using ZipArchive symbols = ZipFile.OpenRead(Path.ChangeExtension(package, "snupkg"));
        Assert.All(
            ["README.md", "LICENSE", $"lib/net11.0/{name}.dll", $"lib/net11.0/{name}.xml"],
            file => Assert.NotNull(files.GetEntry(file)));
        Assert.NotNull(symbols.GetEntry($"lib/net11.0/{name}.pdb"));
    }

    // Returns the command that starts the sample.
    private async Task<string[]> BuildAsync(string sample, string steps)
    {
        _ = await RunAsync(
            $"""
            mkdir {sample}; cd {sample}
            {steps}
            cp '{Checkout.Root}/docs/samples/{sample}.cs' Program.cs
            dotnet build --no-restore -warnaserror -warnnotaserror:NU1900,NU1905
            """, isUser: true);
        return ["dotnet", Path.Combine(_home.FullName, sample, $"bin/Debug/net11.0/{sample}.dll")];
    }

    private async Task<Outcome> RunAsync(string script, bool isUser)
    {
        // A build server that stays would keep the output's pipe open.
        var variables = new Dictionary<string, string>(StringComparer.Ordinal)
        {
            ["MSBUILDDISABLENODEREUSE"] = "1",
            ["UseSharedCompilation"] = "false",
        };
        if (isUser)
        {
            variables["NUGET_PACKAGES"] = Path.Combine(_home.FullName, "empty-cache");
        }

        return (await Qublk.SlowProgramAsync(variables, "bash", "-ec", $"cd '{_home.FullName}'\n{script}"))
            .Done();
    }
}
