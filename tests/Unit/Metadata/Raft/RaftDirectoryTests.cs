using System.Net;
using Ublk.Common;
using Ublk.ControlPlane.Raft;
using Xunit;
using Member = Ublk.Tests.Unit.Metadata.Raft.RaftTestCluster.Member;

namespace Ublk.Tests.Unit.Metadata.Raft;

/// <summary>A directory that was damaged is refused, with the file and what to do.</summary>
[Trait("Kind", "Integration")]
public sealed class RaftDirectoryTests
{
    // So many that pages of the log make way for the snapshot.
    private const int Commands = 150;

    [Fact]
    public async Task DamageIsNamed()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.OneAsync(snapshotInterval: 20);
        Member member = cluster.Members[0];
        for (int i = 0; i < Commands; i++)
        {
            await cluster.ProposeAsync($"{i}");
        }

        await ExpectAsync(cluster, member, "in use");
        await member.StopAsync();
        string sound = member.Directory + "-sound";
        Copy(member.Directory, sound);
        string[] files = Directory.GetFiles(sound, "*", SearchOption.AllDirectories);
        string[] names = [.. files.Select(file => Path.GetRelativePath(sound, file))];
        names = [.. names.Where(name => name != "lock")];
        string[] needed = ["voter", "voters", "snapshot", "log/state", "log/checkpoint"];
        Assert.Empty(needed.Except(names, StringComparer.Ordinal));
        foreach (string name in names)
        {
            Copy(sound, member.Directory);
            File.Delete(Path.Combine(member.Directory, name));
            bool isLog = name.StartsWith("log/", StringComparison.Ordinal);
            bool isNeeded = name is "log/state" or "log/checkpoint" or "voter" or "voters";
            if (isNeeded || !await IsWholeAsync(cluster, member))
            {
                await ExpectAsync(cluster, member, isLog || name == "snapshot" ? "log" : name);
            }

            if (name is "log/state" or "log/checkpoint")
            {
                Copy(sound, member.Directory);
                Cut(Path.Combine(member.Directory, name), 0);
                await ExpectAsync(cluster, member, name);
            }
            else if (!isLog)
            {
                Copy(sound, member.Directory);
                string file = Path.Combine(member.Directory, name);
                Flip(file, new FileInfo(file).Length - 1);
                await ExpectAsync(cluster, member, name);
                Copy(sound, member.Directory);
                Cut(file, 10);
                await ExpectAsync(cluster, member, name);
            }
        }

        // A bit of an entry: the text of one of the last commands.
        Copy(sound, member.Directory);
        string data = Directory.GetFiles(Path.Combine(member.Directory, "log", "data")).Single();
        Flip(data, LastPlaceOf(data, "149"u8));
        await ExpectAsync(cluster, member, "log");
        Copy(sound, member.Directory);
        await cluster.StartAsync(member);
        Assert.Equal(Commands, member.Machine.Commands.Length);
    }

    [Fact]
    public async Task ADirectoryIsOneVoters()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.OneAsync();
        Member member = cluster.Members[0];
        await member.StopAsync();
        RaftLogOptions options = cluster.Options(member) with { Self = RaftTestCluster.FreeEndPoint() };
        RaftException refused = await Assert.ThrowsAsync<RaftException>(
            () => RaftLog.StartAsync(options, new ListMachine()));
        Assert.Equal(RaftError.Directory, refused.Error);
        Assert.Contains($"{member.EndPoint}", refused.Message, StringComparison.Ordinal);
        member.Wipe();
        await using RaftLog log = await RaftLog.StartAsync(options, new ListMachine());
        Assert.Empty(log.Voters);
    }

    [Theory]
    [InlineData("10.0.0.1:4000", true)]
    [InlineData("[fd00::1]:4000", true)]
    [InlineData("Node-1.example:4000", true)]
    [InlineData("fd00::1:4000", false)]
    [InlineData("[10.0.0.1]:4000", false)]
    [InlineData("node-1", false)]
    [InlineData("node-1:0", false)]
    [InlineData("node-1:70000", false)]
    [InlineData("node 1:4000", false)]
    [InlineData(":4000", false)]
    [InlineData("", false)]
    public void AddressesHaveOneText(string text, bool isOne)
    {
        Assert.Equal(isOne, HostPort.TryParse(text, out EndPoint? endPoint));
        if (endPoint is not null)
        {
            Assert.Equal(text.ToLowerInvariant(), HostPort.Format(endPoint));
            Assert.Equal(endPoint, HostPort.Normalize(endPoint));
        }
    }

    [Fact]
    public void VotersAreReadBackOrRefused()
    {
        var voters = new VoterSet([
            new IPEndPoint(IPAddress.Loopback, 1), new DnsEndPoint("b", 2), new DnsEndPoint("a", 3)]);
        Assert.Equal("127.0.0.1:1\na:3\nb:2\n"u8, voters.Bytes.Span);
        Assert.True(voters.Members.SetEquals(VoterSet.Decode(voters.Bytes.Span)!.Members));
        Assert.Same(voters, voters.Add(new DnsEndPoint("a", 3)));
        Assert.Empty(VoterSet.Decode([])!.Members);
        Assert.Null(VoterSet.Decode("a:3\nnonsense\n"u8));
        Assert.Null(VoterSet.Decode([0xff, 0xfe, 0x00]));
    }

    private static async Task ExpectAsync(RaftTestCluster cluster, Member member, string what)
    {
        RaftException refused = await Assert.ThrowsAsync<RaftException>(
            async () => await Close(await RaftLog.StartAsync(cluster.Options(member), new ListMachine())));
        Assert.True(refused.Error == RaftError.Directory, $"{what}: {refused}");
        Assert.Contains(what, refused.Message, StringComparison.Ordinal);

        static ValueTask Close(RaftLog log) => log.DisposeAsync();
    }

    // A page that is not needed any more, or a snapshot whose entries are still there, is no loss.
    private static async Task<bool> IsWholeAsync(RaftTestCluster cluster, Member member)
    {
        var machine = new ListMachine();
        try
        {
            await using RaftLog log = await RaftLog.StartAsync(cluster.Options(member), machine);
            Assert.Equal(Commands, machine.Commands.Length);
            return true;
        }
        catch (RaftException)
        {
            return false;
        }
    }

    private static void Cut(string path, long bytes)
    {
        using FileStream file = File.OpenWrite(path);
        file.SetLength(bytes);
    }

    private static long LastPlaceOf(string path, ReadOnlySpan<byte> text) =>
        File.ReadAllBytes(path).AsSpan().LastIndexOf(text);

    private static void Flip(string path, long at)
    {
        using FileStream file = File.Open(path, FileMode.Open, FileAccess.ReadWrite);
        file.Position = at;
        int was = file.ReadByte();
        file.Position = at;
        file.WriteByte((byte)(was ^ 1));
    }

    private static void Copy(string from, string to)
    {
        if (Directory.Exists(to))
        {
            Directory.Delete(to, recursive: true);
        }

        foreach (string file in Directory.GetFiles(from, "*", SearchOption.AllDirectories))
        {
            string target = Path.Combine(to, Path.GetRelativePath(from, file));
            Directory.CreateDirectory(Path.GetDirectoryName(target)!);
            File.Copy(file, target);
        }
    }
}
