using System.Text;
using System.Text.Json.Nodes;
using Ublk.Client;
using Ublk.ControlPlane.Identity;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Client;

/// <summary>Ublk.Client reads access files as they arrive, and says what is wrong with a bad one.</summary>
public sealed class ClientAccessTests : IDisposable
{
    private static readonly AccessKey s_key = AccessKey.Create("robot");

    private static readonly string s_file = new ControlPlane.Client.AccessFile
    {
        Format = 1, Cluster = new string('c', 32), Name = "robot", Role = "read", ServerName = "qublk",
        Addresses = ["192.0.2.1:7454", "[2001:db8::2]:7454", " gamma.example.org:7454"],
        Authorities = s_key.CertificatePem, Certificate = s_key.CertificatePem, Key = s_key.KeyPem,
    }.Text();

    private readonly TempDirectory _temp = new();

    private string FilePath => Path.Combine(_temp.Root, "access.json");

    public void Dispose() => _temp.Dispose();

    [Theory]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    public void AFileFromAnotherSystemIsRead(string encoding)
    {
        string edited = $"// for the robot\n{s_file.TrimEnd('}')}, \"colour\": 1, }}";
        File.WriteAllText(FilePath, edited.ReplaceLineEndings("\r\n"), Encoding.GetEncoding(encoding));
        Assert.Null(Record.Exception(() => ClusterClient.FromAccessFile(FilePath)));
    }

    [Theory]
    [InlineData("format", "2", "its format is 2")]
    [InlineData("addresses", "[]", "'addresses' is empty")]
    [InlineData("addresses", "[\"alpha\"]", "'alpha' is not HOST:PORT")]
    [InlineData("addresses", "[\"[]:1\"]", "is not HOST:PORT")]
    [InlineData("addresses", "\"alpha:1\"", "'addresses' is missing, or of the wrong type")]
    [InlineData("authorities", "\"none\"", "'authorities' is empty")]
    [InlineData("serverName", "\"\"", "'serverName' is empty")]
    [InlineData("key", "null", "'key' is missing")]
    [InlineData("key", "\"none\"", "the key is damaged")]
    public void ABadMemberIsNamed(string member, string value, string words)
    {
        JsonNode file = JsonNode.Parse(s_file)!;
        file[member] = JsonNode.Parse(value);
        Assert.Contains(words, RefusalOf(file.ToJsonString()).Message);
    }

    [Fact]
    public void AMessageNeverQuotesTheKey() => Assert.All(
        ["", "[]", s_file[..^9], s_file.Replace("\"key\": ", "\"key\": t")],
        text => Assert.DoesNotContain("PRIVATE", RefusalOf(text).ToString()));

    [Fact]
    public void AMissingFileIsNamed()
    {
        ClusterException failure =
            Assert.Throws<ClusterException>(() => ClusterClient.FromAccessFile(FilePath));
        Assert.Equal(ExitCodes.NotFound, failure.ExitCode);
        Assert.Contains(FilePath, failure.Message);
    }

    private static ClusterException RefusalOf(string text)
    {
        ClusterException failure = Assert.Throws<ClusterException>(() => ClusterClient.FromAccessText(text));
        Assert.Equal(ExitCodes.BadImage, failure.ExitCode);
        return failure;
    }
}
