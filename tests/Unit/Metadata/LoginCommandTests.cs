using System.Text.Json;
using Ublk.ControlPlane.Metadata;
using Xunit;
using static Ublk.Tests.Unit.Metadata.ClusterWorld;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>Logins in the cluster's state.</summary>
public sealed class LoginCommandTests
{
    private static readonly LoginRecord s_login = new("grafana", Hash("password"), 7);

    private readonly ClusterWorld _world = Of(1);

    [Fact]
    public void AnUnknownLoginCannotBeRevoked() =>
        _world.Not(CommandStatus.NotFound, "there is no login grafana", new RevokeLogin("grafana"));

    [Fact]
    public void ALoginRaisesTheLevelForGoodAndReachesEveryNode()
    {
        _world.Done(new AddLogin(s_login));
        string sent = JsonSerializer.Serialize(
            _world.State.WithoutSecrets(), MetadataJson.Default.ClusterState);
        Assert.Equal([s_login], JsonSerializer.Deserialize(sent, MetadataJson.Default.ClusterState)!.Logins);
        _world.Done(new RevokeLogin("grafana"));
        Assert.Empty(_world.State.Logins);
    }

    [Fact]
    public void ARetryChangesNothingAndAnotherPasswordIsRefused()
    {
        ulong revision = _world.Done(new AddLogin(s_login)).Revision;
        Assert.Equal(revision, _world.Done(new AddLogin(s_login)).Revision);
        _world.Not(CommandStatus.Exists, "qublk login revoke grafana",
            new AddLogin(s_login with { PasswordHash = Hash("other") }));
    }

    [Fact]
    public void MalformedLoginsAreRefused()
    {
        foreach (LoginRecord login in (LoginRecord[])
        [
            null!, s_login with { Name = null! }, s_login with { Name = "a:b" },
            s_login with { PasswordHash = "" }, s_login with { PasswordHash = null! },
        ])
        {
            _world.Not(CommandStatus.Invalid, "invalid login", new AddLogin(login));
        }
    }

    [Fact]
    public void TheNumberOfLoginsIsBounded()
    {
        for (int i = 0; i < ClusterRules.MaxLogins; i++)
        {
            _world.Done(new AddLogin(s_login with { Name = $"user{i}" }));
        }

        _world.Not(CommandStatus.Refused, "revoke some", new AddLogin(s_login));
    }

    // An older release stored the state, or passed it on, without the members that it does not know.
}
