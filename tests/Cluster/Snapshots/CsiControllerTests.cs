using Grpc.Core;
using Ublk.Cli.Csi;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi;
using Ublk.Csi.Protocol;
using Ublk.Csi.Provisioning;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>
/// The controller's calls against real daemons: stopped after each step, repeated, and twice at once.
/// </summary>
public sealed class CsiControllerTests
{
    private static readonly CreateOptionsReader s_options = new ClassOptions().Read;

    [Theory]
    [InlineData("xfs")]
    [InlineData("ext4")]
    public Task InterruptedCallsEndTheSame(string disks) => SnapshotCluster.RunAsync(disks, async db =>
    {
        TestNode alpha = db.Alpha;
        CreateVolumeRequest plain = Request("plain", null);
        plain.Parameters["replicas"] = "1";
        plain.AccessibilityRequirements =
            new() { Preferred = { new Topology { Segments = { [DriverNames.NodeKey] = "gamma" } } } };
        await PersistAsync(alpha, daemon => Volumes(daemon).CreateAsync(plain, default));
        Assert.Equal(["gamma"], TestCluster.HoldersOf((await alpha.VolumeAsync("plain"))!.Value));

        await PersistAsync(alpha, daemon => new SnapshotProvisioner(daemon)
            .CreateAsync(new() { SourceVolumeId = "db", Name = "kept" }, default));
        byte[] kept = [.. db.Present];
        await db.ChangeAsync();
        await PersistAsync(alpha, daemon => Volumes(daemon).CreateAsync(
            Request("restored", new() { Snapshot = new() { SnapshotId = "db@kept" } }), default));
        await PersistAsync(alpha, daemon => Volumes(daemon)
            .CreateAsync(Request("cloned", new() { Volume = new() { VolumeId = "db" } }), default));
        var larger = new CapacityRange { RequiredBytes = kept.Length + 1 };
        await PersistAsync(alpha, daemon => Volumes(daemon)
            .ExpandAsync(new() { VolumeId = "restored", CapacityRange = larger }, default));
        AreSame([.. kept, .. new byte[4096]], await alpha.BytesAsync("restored"));
        AreSame(db.Present, await alpha.BytesAsync("cloned"));
        Assert.Equal(["db@kept"], await alpha.NamesAsync());

        using var whole = new AdminClient(Path.Combine(alpha.Run, "admin.sock"));
        Assert.Equal(
            ["plain"], from volume in await whole.CallAsync(VolumeApi.Volumes, default)
                       where volume.Label(DriverNames.UnformattedLabel) is not null
                       select volume.Name,
            StringComparer.Ordinal);
        Assert.Equal(StatusCode.AlreadyExists,
            await CodeOfAsync(Volumes(whole).CreateAsync(Request("db", null), default)));
        Assert.Equal(StatusCode.FailedPrecondition,
            await CodeOfAsync(Volumes(whole).DeleteAsync(new() { VolumeId = "db" }, default)));

        // A clone that is given up after its snapshot was taken leaves nothing.
        CreateVolumeRequest hopeless = Request("hopeless", new() { Volume = new() { VolumeId = "db" } });
        hopeless.Parameters["replicas"] = "5";
        Assert.Equal(
            StatusCode.ResourceExhausted, await CodeOfAsync(Volumes(whole).CreateAsync(hopeless, default)));
        foreach (string name in (string[])["hopeless", "plain", "restored", "cloned"])
        {
            await PersistAsync(
                alpha, daemon => Volumes(daemon).DeleteAsync(new() { VolumeId = name }, default));
        }

        await PersistAsync(alpha,
            daemon => new SnapshotProvisioner(daemon).DeleteAsync(new() { SnapshotId = "db@kept" }, default));
        Assert.Empty(await alpha.NamesAsync());
        Assert.Equal("db", Assert.Single(await whole.CallAsync(VolumeApi.Volumes, default)).Name);
    });

    private static VolumeProvisioner Volumes(AdminClient daemon) =>
        new(daemon, s_options, TimeProvider.System);

    private static CreateVolumeRequest Request(string name, VolumeContentSource? source) => new()
    {
        Name = name, VolumeContentSource = source, CapacityRange = new() { RequiredBytes = 1 },
        VolumeCapabilities =
        {
            new VolumeCapability
            {
                Block = new(),
                AccessMode = new() { Mode = VolumeCapability.Types.AccessMode.Types.Mode.SingleNodeWriter },
            },
        },
    };

    private static async Task<StatusCode> CodeOfAsync(Task call) =>
        CsiErrors.StatusOf(await Assert.ThrowsAnyAsync<Exception>(() => call))!.Value.StatusCode;

    // Two controllers make the call at once, and each gets one request further every time. One may fail
    // because of the other. In the end it must succeed, and once more with the same reply.
    private static async Task PersistAsync<T>(TestNode node, Func<AdminClient, Task<T>> call) where T : class
    {
        const int MostRequests = 200;
        T? reply = null;
        for (int requests = 1; reply is null; requests++)
        {
            Assert.True(requests < MostRequests, "the call never succeeds");
            reply = (await Task.WhenAll(TryAsync(requests), TryAsync(requests))).OfType<T>().FirstOrDefault();
        }

        using var daemon = new AdminClient(new MortalLink(node, int.MaxValue));
        Assert.Equal(reply, await call(daemon));

        async Task<T?> TryAsync(int requests)
        {
            using var mortal = new AdminClient(new MortalLink(node, requests));
            try
            {
                return await call(mortal);
            }
            catch (Exception failure) when (CsiErrors.StatusOf(failure) is not null)
            {
                return null;
            }
        }
    }

    // Each request has a connection of its own.
    private sealed class MortalLink(TestNode node, int requests) : IAdminLink
    {
        private readonly SocketLink _link = new(Path.Combine(node.Run, "admin.sock"));
        private int _made;

        public string Place => _link.Place;

        public ValueTask<Stream> ConnectAsync(CancellationToken cancellationToken) =>
            ++_made > requests ? throw new IOException("the controller has died")
                : _link.ConnectAsync(cancellationToken);

        public bool TryAnother(int tried) => false;

        public void Dispose() => _link.Dispose();
    }
}
