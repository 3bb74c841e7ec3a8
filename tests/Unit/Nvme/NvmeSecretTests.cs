using System.Security.Cryptography;
using System.Text;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Frontend.Nvme;
using Ublk.Node.Drills.History;
using Xunit;
using static Ublk.Tests.Unit.Nvme.Calls;
using static Ublk.Tests.Unit.Nvme.NvmeRig;

namespace Ublk.Tests.Unit.Nvme;

/// <summary>Authentication. That Linux computes the same answers is shown in tests/Vm/nvme.</summary>
public sealed class NvmeSecretTests : IDisposable
{
    // What 'nvme gen-dhchap-key' prints for a key of zeros.
    private const string Secret = "DHHC-1:00:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAACtVQoZ:";

    private readonly NvmeRig _rig = new();

    public NvmeSecretTests()
    {
        _rig.Export = _rig.Export! with { Key = NvmeSecret.KeyOf(Secret, Host) };
        _rig.Open();
    }

    [Fact]
    public void ASecretWithAnyWrongCharacterIsRefused()
    {
        Assert.Equal(new byte[32], Convert.FromBase64String(NvmeSecret.KeyOf($" {Secret}\r\n", Host)!));
        Assert.All(Enumerable.Range(0, Secret.Length), at =>
            Assert.Null(NvmeSecret.KeyOf($"{Secret[..at]}x{Secret[(at + 1)..]}", Host)));
    }

    [Fact]
    public void EachQueueMustProveTheKey()
    {
        RigConnection admin = Connect(controller: null), stranger = Connect(1), io = Connect(1);
        Assert.True(Proves(admin, new byte[32]));
        _ = admin.Ask(Configure(1));
        Assert.Equal(NvmeStatus.AuthenticationRequired, stranger.Ask(Read(Namespace, 0, 512)).Status);
        Assert.True(Proves(io, new byte[32]) && Proves(io, new byte[32]));
        Assert.Equal(NvmeStatus.Success, io.Ask(Read(Namespace, 0, 512)).Status);
    }

    [Fact]
    public void AStrangerDisplacesNobody()
    {
        RigConnection admin = Connect(null), wrong = Connect(null);
        RigConnection slow = Connect(null), hasty = Connect(null);
        Assert.True(Proves(admin, new byte[32]));
        Assert.False(Proves(wrong, [1, .. new byte[31]]));
        _ = hasty.Ask(Authenticate([1, 3, .. new byte[78]]));
        _ = hasty.Ask(FetchAuthentication);
        _rig.Pass(16);
        Assert.Equal(
            [false, true, true, true], new[] { admin, wrong, slow, hasty }.Select(one => one.IsEnded));
    }

    [Fact]
    public void AKeyThatIsReplacedMeanwhileProvesNothing()
    {
        RigConnection late = Connect(null);
        _rig.Export = _rig.Export! with { Key = "AQID" };
        Assert.False(Proves(late, new byte[32]));
    }

    [Fact]
    public void AWrongSecretAndAMissingOneAreReported()
    {
        Assert.False(Proves(Connect(null), [1, .. new byte[31]]));
        Assert.Equal(
            new NvmeFailedProof("192.0.2.1", "its secret is wrong"), _rig.Subsystem.TakeFailedProof());
        Connect(null).Session.End(complaint: null);
        Assert.Equal("it has offered no secret", _rig.Subsystem.TakeFailedProof()?.Reason);
        RigConnection right = Connect(null);
        Assert.True(Proves(right, new byte[32]));
        right.Session.End(complaint: null);
        Assert.Null(_rig.Subsystem.TakeFailedProof());
    }

    public void Dispose() => _rig.Dispose();

    private static bool Proves(RigConnection host, byte[] key)
    {
        _ = host.Ask(Negotiate);
        byte[] challenge = host.Ask(FetchAuthentication).Data;
        byte[] signed =
        [
            .. challenge[16..48], .. challenge[12..16], .. challenge[4..6],
            .. Encoding.ASCII.GetBytes($"\0HostHost{Host}\0{Name}"),
        ];
        _ = host.Ask(
            Authenticate([1, 2, .. challenge[2..8], .. new byte[8], .. HMACSHA256.HashData(key, signed)]));
        host.Send(FetchAuthentication);
        return host.Take() is [{ Data: [1, 3, ..] }, _];
    }

    private RigConnection Connect(ushort? controller)
    {
        RigConnection host = _rig.Dial().Initialize();
        Assert.Equal(2ul, host.Ask(NvmeCall.Connect(Name, Host, controller, 0)).Result >> 16);
        return host;
    }
}
