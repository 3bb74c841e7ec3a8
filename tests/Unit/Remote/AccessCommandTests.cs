using System.Net;
using System.Text;
using Ublk.Cli.Access;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Access;
using Ublk.Node.Hosting;
using Ublk.Tests.Unit.Admin;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Remote;

/// <summary>The verb 'access', its files, and its commands to the metadata.</summary>
public sealed class AccessCommandTests
{
    private static readonly string s_authority = AccessKey.Create("authority").CertificatePem;

    [Fact]
    public async Task TheDaemonGetsOnlyTheHashOfTheKey()
    {
        await using AdminHost host = await StartAsync();
        CommandResult made = await host.RunAsync("access create ci --role operate --expires 2h");
        AccessFile file = AccessFile.Parse(made.Output, "it");
        Assert.Equal(("ci", "operate", "qublk"), (file.Name, file.Role, file.ServerName));
        string hash = ClusterAuthority.HashOf(file.LoadCertificate().PublicKey);
        Assert.Equal(
            ["remote", $"access {{'name':'ci','role':'operate','keySha256':'{hash}','ttlSeconds':7200}}"],
            host.Operations.Calls, StringComparer.Ordinal);
        Assert.DoesNotContain("no node listens", made.Error);

        host.Operations.Remote = host.Operations.Remote with { Listening = [] };
        Assert.Contains("\"remote\": \"on\"", (await host.RunAsync("access create ci --role read")).Error);
    }

    [Fact]
    public async Task NoKeyIsOverwrittenAndNoAccessIsLeftWithoutItsFile()
    {
        await using AdminHost host = await StartAsync();
        using var temp = new TempDirectory();
        string path = Path.Combine(temp.Root, "ci.json");
        Assert.Equal(0, (await host.RunAsync($"access create ci --role read --output {path}")).Code);
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(path));
        Assert.Equal(6, (await host.RunAsync($"access create other --role read --output {path}")).Code);
        Assert.Equal("ci", AccessFiles.Read(path).Name);

        await using var full =
            new FileStream("/dev/full", FileMode.Open, FileAccess.Write, FileShare.Write, 0);
        CommandResult lost =
            await host.RunAsync("access create ci --role read", null, new StreamWriter(full));
        Assert.Contains("no access was made", lost.Error);
        Assert.Equal("revoke access ci", host.Operations.Calls[^1]);
    }

    [Fact]
    public async Task ARepeatSucceedsOnlyWithTheSameRole()
    {
        await using AdminHost host = await StartAsync();
        CommandResult same = await host.RunAsync("access create backup --role operate --if-not-exists");
        Assert.Equal((0, ""), (same.Code, same.Output));
        Assert.Equal(6, (await host.RunAsync("access create backup --role read --if-not-exists")).Code);
        Assert.Equal(2, (await host.RunAsync("access create backup")).Code);
        Assert.Equal(2, (await host.RunAsync("access create Backup --role read")).Code);
        Assert.Equal(2, (await host.RunAsync("access create b --role read --expires 99999999d")).Code);

        // After a refusal the command looks once more, in case a concurrent run has made the access.
        Assert.Equal(["accesses", "accesses", "accesses"], host.Operations.Calls, StringComparer.Ordinal);
    }

    [Fact]
    public async Task FilesAreReadAsOtherSystemsSaveThemAndErrorsHideTheKey()
    {
        await using AdminHost host = await StartAsync();
        string text = (await host.RunAsync("access create ci --role read")).Output;
        AccessFile good = AccessFile.Parse(text, "it");
        using var temp = new TempDirectory();
        string path = Path.Combine(temp.Root, "ci.json");
        foreach (Encoding encoding in (Encoding[])[Encoding.UTF8, Encoding.Unicode])
        {
            await File.WriteAllTextAsync(path, text.ReplaceLineEndings("\r\n"), encoding);
            Assert.Equal(text, AccessFiles.Read(path).Text());
        }

        (string Text, string Words)[] damaged =
        [
            ("", "it is empty"), ("null", "it is empty"), ("{}", "a member is missing"), (text[..^9], "line"),
            ((good with { Format = 2 }).Text(), "format 2"),
            ((good with { Addresses = ["192.0.2.1"] }).Text(), "HOST:PORT"),
            ((good with { Addresses = [null!] }).Text(), "HOST:PORT"),
            ((good with { Name = "../x" }).Text(), "not a valid name"),
            ((good with { Authorities = "" }).Text(), "no certificate"),
            ((good with { Certificate = s_authority }).Text(), "do not belong together"),
        ];
        Assert.All(damaged, one =>
        {
            string message = Assert.Throws<CommandException>(() => AccessFile.Parse(one.Text, "it")).Message;
            Assert.Contains(one.Words, message);
            Assert.DoesNotContain(good.Key.Split('\n')[1], message);
        });
    }

    [Fact]
    public void NamesAndKeysAreUniqueInTheMetadata()
    {
        var state = new ClusterState { Cluster = new string('1', 32) };
        var access = new AccessRecord("ci", AccessRole.Read, new string('a', 64), 1);
        CommandStatus Apply(ClusterCommand command)
        {
            (state, CommandAnswer answer) = ClusterMachine.Apply(state, command);
            return answer.Status;
        }

        Assert.Equal(CommandStatus.Invalid, Apply(new AddAccess(access with { KeyHash = "" })));
        Assert.Equal(CommandStatus.Done, Apply(new AddAccess(access)));
        Assert.Equal(CommandStatus.Done, Apply(new AddAccess(access with { CreatedAtMs = 2 })));
        Assert.Equal(CommandStatus.Exists, Apply(new AddAccess(access with { Role = AccessRole.Operate })));
        Assert.Equal(CommandStatus.Exists, Apply(new AddAccess(access with { Name = "twin" })));
        Assert.Equal(CommandStatus.Exists, Apply(new AddAccess(access with { KeyHash = new('b', 64) })));
        Assert.Equal(access, Assert.Single(state.Accesses));
        Assert.Equal(CommandStatus.Done, Apply(new RevokeAccess("ci")));
        Assert.Equal(CommandStatus.NotFound, Apply(new RevokeAccess("ci")));
    }

    [Theory]
    [InlineData(null, null)]
    [InlineData("off", null)]
    [InlineData("on", "192.0.2.9:7454")]
    [InlineData("0.0.0.0", "a.example.org:7454")]
    [InlineData("[::]:8443", "a.example.org:8443")]
    [InlineData("2001:db8::1", "[2001:db8::1]:7454")]
    public void TheSettingSaysWhereClientsFindTheNode(string? setting, string? address)
    {
        IPEndPoint? listen = NodeSettings.Read(null, new Dictionary<string, string?>(StringComparer.Ordinal)
        {
            ["remote"] = setting, ["listen"] = "192.0.2.9",
        }).Remote;
        Assert.Equal(address, listen is null ? null : AccessService.AddressOf(listen, "a.example.org:7450"));
    }

    private static async Task<AdminHost> StartAsync()
    {
        AdminHost host = await AdminHost.StartAsync();
        host.Operations.Remote = host.Operations.Remote with { Authorities = s_authority };
        return host;
    }
}
