using Ublk.Testing;
using Ublk.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Tidy;

/// <summary>eng/test in a small repository of its own, whose steps note their names in a file.</summary>
[Trait("Kind", "Integration")]
public sealed class TestScriptTests : IDisposable
{
    private const string Tiers = """
        quick first 0 ./step first
            paths a
        demo demo 0 ./step demo
            paths a
        ci seeded 0 ./step seed-SEED_OF_COMMIT
            paths a
        slow one 0 ./step one
            paths b
        slow two 0 ./step two
            paths c
        slow three 0 ./step three
            paths d

        """;

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("qublk-script-");

    [Fact]
    public async Task AllGoesOnAfterAFailureAndContinuesAfterAnInterruption()
    {
        await BeginAsync();
        _ = await RunAsync("""
            echo 'exit 1' >../demo; echo 'echo >../reached; sleep infinity' >../two; mkfifo ../reached
            eng/test --all --seed 7 & read -r <../reached; kill $!; wait $!
            """, exitCode: 143);
        Assert.Equal("first demo seed-7 one two", StepsRun());

        string failed = await RunAsync("rm ../two; eng/test --all --seed 7", exitCode: 1);
        Assert.Equal("demo two three", StepsRun());
        Assert.Matches(@"\nfirst .* passed earlier\ndemo .* FAILED\n", failed);
        Assert.EndsWith("\n5 passed, 1 failed, 0 skipped\n", failed, StringComparison.Ordinal);

        _ = await RunAsync("rm ../demo; touch new; eng/test --all --seed 7");
        Assert.Equal("first demo seed-7 one two three", StepsRun());
    }

    [Fact]
    public async Task AnInterruptionEndsAProcessThatWaitsForAFrozenFilesystem()
    {
        Assert.SkipUnless(ProcessSetup.IsRoot, "mounts need root");
        await BeginAsync();
        await File.WriteAllTextAsync(Path.Combine(_directory.FullName, "first"), """
            set -e
            truncate -s 8M "$TMPDIR/image"; mkfs.ext4 -q "$TMPDIR/image"; mkdir "$TMPDIR/disk"
            mount -o loop "$TMPDIR/image" "$TMPDIR/disk"; fsfreeze --freeze "$TMPDIR/disk"
            flock --no-fork ../lock touch "$TMPDIR/disk/file" &
            until grep -q '^State:.D' /proc/$!/status && ! flock --nonblock ../lock true; do sleep 0.05; done
            echo >../reached; wait
            """);
        _ = await RunAsync("""
            mkfifo ../reached; eng/test & read -r <../reached; kill $!; wait $! || true
            flock --timeout 20 ../lock true
            """);
    }

    [Fact]
    public async Task ALandingBeginsWithWhatHasChangedAndRotatesTheRest()
    {
        await BeginAsync();
        HashSet<string> seeds = [], orders = [];
        for (int commit = 0; commit < 4; commit++)
        {
            string listed = await RunAsync("echo >>c; git commit -qam c; eng/test --landing 9 --list");
            string[] steps = [.. listed.Trim().Split('\n').Select(line => line.Split(' ')[^1])];
            Assert.True(steps is ["first", "demo", _, "two", _, _], listed);
            Assert.True(seeds.Add(steps[2]), listed);
            _ = orders.Add(steps[4]);
        }

        Assert.Equal(2, orders.Count);
    }

    [Fact]
    public async Task ALandingLeavesOutWhatWouldEndTooLateAtThisPace()
    {
        await BeginAsync();
        string slow = await RunAsync("""
            sed -i 's/first 0/first 1/; s/two 0/two 6000/' tests/tiers; echo 'sleep 2' >../first
            eng/test --landing 10000
            """);
        Assert.Contains("no time for these steps: two\n", slow, StringComparison.Ordinal);
        Assert.DoesNotContain("two", StepsRun(), StringComparison.Ordinal);

        _ = await RunAsync("rm -r artifacts ../first; eng/test --landing -5");
        Assert.Equal("first demo", StepsRun());
    }

    [Fact]
    public async Task ChangedRunsTheStepsOfEditedAndDeletedFiles()
    {
        await BeginAsync();
        _ = await RunAsync("echo >>b; git rm -q d; eng/test --changed");
        Assert.Equal("one three", StepsRun());
    }

    public void Dispose() => _directory.Delete(recursive: true);

    // A step also runs the file of its name beside the repository. The solution is empty.
    private async Task BeginAsync() => _ = await RunAsync($$"""
        mkdir eng tests; cp -r '{{Repository.Root}}'/eng/{test,test.d,lib} eng
        echo '{{Tiers}}' >tests/tiers; echo artifacts >.gitignore; touch a b c d
        echo 'Microsoft Visual Studio Solution File, Format Version 12.00' >Ublk.sln
        printf '#!/bin/sh\necho $1 >>../run; [ ! -e ../$1 ] || . ../$1\n' >step; chmod +x step
        git init -q; git config user.name test; git config user.email test@example.org
        git add .; GIT_COMMITTER_DATE=2020-01-01T00:00:00Z git commit -qm first
        """);

    private async Task<string> RunAsync(string commands, int exitCode = 0)
    {
        string[] command =
        [
            "env", "-u", "QUBLK_SEED", $"TMPDIR={_directory.FullName}", "GIT_CONFIG_GLOBAL=/dev/null",
            "bash", "-ec", $"rm -f ../run; {commands}",
        ];
        string repository = _directory.CreateSubdirectory("repository").FullName;
        Outcome ran = await new TestProcess(command) { Directory = repository }.RunAsync();
        Assert.True(ran.Code == exitCode, $"{commands} ended with {ran.Code}: {ran.Text}");
        return ran.Output;
    }

    private string StepsRun() =>
        string.Join(' ', File.ReadLines(Path.Combine(_directory.FullName, "run")));
}
