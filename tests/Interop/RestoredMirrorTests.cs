using Xunit;

namespace Ublk.Tests.Interop;

/// <summary>An operator restores a mirror, and follows the advice.</summary>
public sealed class RestoredMirrorTests
{
    [Fact]
    public async Task TheAdviceLeadsToTheDataOfTheBackup()
    {
        await using Export export = Export.Prepare();
        string[] mirror = ["--mirror", export.File("m/1"), export.File("m/2"), "--nbd", export.File("nbd")];
        string start = $"qublk local export {string.Join(' ', mirror)}";
        string saved = export.MakeSource(4 << 20), later = export.MakeSource(4 << 20, seed: 2);
        await export.RunAsync(
            $"mkdir m; for n in 1 2; do qublk replica format m/$n --size 4M --replica $n {Shell.Ids}; done");
        await UseAsync(mirror, $"nbdcopy --flush {saved} $uri");
        await export.RunAsync("tar -cSf backup m");
        await UseAsync(mirror, $"nbdcopy --flush {later} $uri");
        await export.RunAsync("rm -r m; tar -xf backup");

        await export.AdviceAsync("qublk replica check m/1", "--accept-rollback");
        string advice = await export.AdviceAsync(start, "the whole mirror is older than the state");
        Assert.Equal($"{start} --accept-rollback", advice);
        await UseAsync(advice.Split(' ')[3..], $"nbdcopy $uri - | cmp - {saved}");

        await export.RunAsync("for n in 1 2; do qublk replica format m/$n --replacement --overwrite; done");
        await export.RunAsync(await export.AdviceAsync(start, "all replicas are formatted as replacements"));
        await UseAsync(mirror, $"nbdcopy $uri - | cmp - {saved}");

        async Task UseAsync(string[] arguments, string client)
        {
            await export.RunAsync($"uri='{(await export.ServeAsync(arguments))[0]}'; {client}");
            Assert.Equal(0, await export.StopAsync());
        }
    }
}
