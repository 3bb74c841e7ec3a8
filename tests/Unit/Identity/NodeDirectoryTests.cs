using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Ublk.Common;
using Ublk.ControlPlane.Identity;
using Ublk.Tests.Unit.Metadata;
using Ublk.Tests.Unit.Uring;
using Ublk.Wire.Ids;
using Xunit;

namespace Ublk.Tests.Unit.Identity;

/// <summary>What a node keeps, and what it refuses to touch.</summary>
public sealed class NodeDirectoryTests : IDisposable
{
    private static readonly NodeIdentity s_identity = new()
    {
        Cluster = ClusterWorld.Id(7), Node = 3, Name = "c", Address = "c.example:7000",
    };

    private readonly TempDirectory _temp = new();

    private string Root => Path.Combine(_temp.Root, "data");

    public void Dispose() => _temp.Dispose();

    [Fact]
    public void ANodeIsKnownAgain()
    {
        (string key, string authority) = Papers();
        using (NodeDirectory directory = NodeDirectory.Open(Root))
        {
            Assert.Null(directory.Identity);
            directory.Begin(s_identity, key, authority);
            Refused(ExitCode.Busy, "is node 3 (c)", () => directory.Begin(s_identity, key, authority));
        }

        using NodeDirectory again = NodeDirectory.Open(Root);
        Assert.Equal(s_identity, again.Identity);
        using X509Certificate2 certificate = again.LoadCertificate();
        Assert.True(certificate.HasPrivateKey);
        using var root = X509Certificate2.CreateFromPem(again.LoadAuthority());
        Assert.Contains("qublk cluster", root.Subject);
        Assert.StartsWith(Root, again.ReplicasPath);
    }

    [Fact]
    public void TheKeyIsTheNodesAlone()
    {
        using NodeDirectory directory = Begun();
        Assert.Equal(
            UnixFileMode.UserRead | UnixFileMode.UserWrite,
            File.GetUnixFileMode(Path.Combine(Root, "node.pem")));
        const UnixFileMode Others = UnixFileMode.OtherRead | UnixFileMode.GroupRead;
        Assert.Equal(UnixFileMode.None, File.GetUnixFileMode(Root) & Others);
        directory.Renew(Papers().Key);
        Assert.Equal(
            UnixFileMode.UserRead | UnixFileMode.UserWrite,
            File.GetUnixFileMode(Path.Combine(Root, "node.pem")));
    }

    [Fact]
    public void OnlyOneProcessCanOpenTheDirectory()
    {
        using NodeDirectory directory = NodeDirectory.Open(Root);
        Refused(ExitCode.Busy, "in use by another process", () => NodeDirectory.Open(Root));
    }

    // If setup is interrupted before the last file, the directory has no node, and setup can start again.
    [Theory]
    [InlineData("authority.pem")]
    [InlineData("node.pem")]
    [InlineData("node.json.new")]
    public void AnInterruptedSetupCanBeRepeated(string last)
    {
        Begun().Dispose();
        File.Move(Path.Combine(Root, "node.json"), Path.Combine(Root, "node.json.new"));
        if (last != "node.json.new")
        {
            File.Delete(Path.Combine(Root, "node.json.new"));
        }

        if (last == "authority.pem")
        {
            File.Delete(Path.Combine(Root, "node.pem"));
        }

        using NodeDirectory directory = Begun();
        Assert.Equal(s_identity, directory.Identity);
    }

    [Fact]
    public void ADirectoryWithForeignFilesIsRefusedAndUntouched()
    {
        Directory.CreateDirectory(Root);
        File.WriteAllText(Path.Combine(Root, "thesis.tex"), "years");
        Refused(ExitCode.BadImage, "holds thesis.tex", () => NodeDirectory.Open(Root));
        Assert.Equal("years", File.ReadAllText(Path.Combine(Root, "thesis.tex")));
    }

    [Theory]
    [InlineData("node.json", "{}")]
    [InlineData("node.json", "")]
    [InlineData("node.json", """{"cluster":"x","node":1,"name":"a","address":"a:1"}""")]
    public void ADamagedIdentityIsNamed(string file, string content)
    {
        Begun().Dispose();
        File.WriteAllText(Path.Combine(Root, file), content);
        Refused(ExitCode.BadImage, "node.json is damaged", () => NodeDirectory.Open(Root));
    }

    [Fact]
    public void DamagedOrMissingCertificateFilesAreNamed()
    {
        using NodeDirectory directory = Begun();
        File.WriteAllText(Path.Combine(Root, "node.pem"), "-----BEGIN");
        Refused(ExitCode.BadImage, "node.pem is damaged", () => directory.LoadCertificate());
        File.Delete(Path.Combine(Root, "authority.pem"));
        Refused(ExitCode.BadImage, "authority.pem is missing", () => directory.LoadAuthority());
    }

    private static void Refused(ExitCode code, string why, Func<object?> attempt)
    {
        CommandException refusal = Assert.Throws<CommandException>(attempt);
        Assert.Equal(code, refusal.Code);
        Assert.Contains(why, refusal.Message);
    }

    private static void Refused(ExitCode code, string why, Action attempt) => Refused(code, why, () =>
    {
        attempt();
        return null;
    });

    private static (string Key, string Authority) Papers()
    {
        using var authority = ClusterAuthority.Create(new ClusterId(7), TimeProvider.System);
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        string request = new CertificateRequest("CN=any", key, HashAlgorithmName.SHA256)
            .CreateSigningRequestPem();
        return (key.ExportPkcs8PrivateKeyPem() + "\n" + authority.Issue(new NodeId(3), request),
            authority.CertificatePem);
    }

    private NodeDirectory Begun()
    {
        (string key, string authority) = Papers();
        NodeDirectory directory = NodeDirectory.Open(Root);
        directory.Begin(s_identity, key, authority);
        return directory;
    }
}
