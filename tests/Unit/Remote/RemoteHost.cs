using System.Net;
using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.Time.Testing;
using Ublk.Cli;
using Ublk.Cli.Access;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Audit;
using Ublk.Tests.Unit.Admin;
using Ublk.Tests.Unit.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;

namespace Ublk.Tests.Unit.Remote;

/// <summary>A remote listener on a free loopback port, with a real audit log and nothing behind it.</summary>
internal sealed class RemoteHost : IRemoteNode, IAsyncDisposable
{
    private static readonly ClusterId s_cluster = new(7);

    private readonly TempDirectory _temp = new();
    private readonly AuditLog _audit;
    private RemoteServer? _server;
    private AuthorityRecord _authority = null!;

    private RemoteHost() => _audit = new AuditLog(_temp.Root, new AuditLimits(), TimeProvider.System);

    public FakeOperations Operations { get; } = new();

    /// <summary>The server's clock.</summary>
    public FakeTimeProvider Time { get; } = new();

    public string Address { get; private set; } = "";

    public bool HasLeader { get; set; } = true;

    public SslStreamCertificateContext? Certificate { get; private set; }

    public string Name => "a";

    public string AuthorityLine => _authority.CertificatePem;

    public ClusterState State { get; set; } = new();

    /// <summary>Starts a node of a new cluster, or of the cluster of another.</summary>
    public static async Task<RemoteHost> StartAsync(RemoteHost? peer = null)
    {
        var host = new RemoteHost { State = peer?.State ?? new() };
        using var own = ClusterAuthority.Create(s_cluster, TimeProvider.System);
        host.Certify(peer?._authority ?? new AuthorityRecord(own.CertificatePem, own.ExportKey()));
        host._audit.Open(host.Name, 1);
        host._server = await RemoteServer.StartAsync(
            new ListenerOptions(new IPEndPoint(IPAddress.Loopback, 0)), host,
            host.Operations.Services with { Audit = host._audit }, new LogLines(), host.Time);
        host.Address = host._server.Address.ToString();
        return host;
    }

    /// <summary>Runs a command line of the program with an access file.</summary>
    public async Task<CommandResult> RunAsync(AccessFile file, string line, string via = "")
    {
        string path = Path.Combine(_temp.Root, "access.json");
        AccessFiles.Write(path, file);
        StringWriter output = new(), error = new();
        int code = await QublkCommand.Instance.InvokeAsync(
            ["--cluster", path + via, .. line.Split(' ')],
            new CommandContext { Output = output, Error = error, HasOperator = false });
        return new CommandResult(code, $"{output}", $"{error}");
    }

    public Task<bool> CatchUpAsync(bool isPatient, CancellationToken cancellationToken) =>
        Task.FromResult(HasLeader);

    /// <summary>Adds an access that is named after its role.</summary>
    public AccessFile Admit(AccessRole role, TimeSpan? life = null)
    {
        string name = ValueWords.Of(role);
        var key = AccessKey.Create(name);
        long? end = (Time.GetUtcNow() + life)?.ToUnixTimeMilliseconds();
        State = State with { RecordedAccesses = [.. State.Accesses, new(name, role, key.Hash, 0, end)] };
        return AccessFile.Of(
            new AccessView(name, role, key.Hash, default), key,
            new RemoteView("c1", AuthorityLine, [Address], [], []));
    }

    /// <summary>Replaces the authority, and perhaps renews the node's certificate.</summary>
    public void ReplaceAuthority(bool renews = true)
    {
        using var now = ClusterAuthority.Load(AuthorityLine, _authority.KeyPem, TimeProvider.System);
        _authority = now.Succeed(s_cluster, AuthorityLine);
        if (renews)
        {
            Certify(_authority);
        }
    }

    /// <summary>A client that verifies the node as the manual says, and keeps its connection.</summary>
    public HttpClient HttpWith(X509Certificate2? own)
    {
        var handler = new SocketsHttpHandler { UseProxy = false };
        handler.SslOptions.CertificateChainPolicy =
            ChainPolicies.Only([X509Certificate2.CreateFromPem(AuthorityLine)], []);
        handler.SslOptions.ClientCertificateContext =
            own is null ? null : SslStreamCertificateContext.Create(own, null, offline: true);
        var http = new HttpClient(handler)
        {
            BaseAddress = new Uri($"https://{Address}"), Timeout = AdminHost.Patience,
        };
        http.DefaultRequestHeaders.Host = ClusterAuthority.SharedName;
        return http;
    }

    public async Task StopAsync()
    {
        await (_server?.DisposeAsync() ?? ValueTask.CompletedTask);
        _server = null;
    }

    /// <summary>Stops, and returns what the audit log says of callers.</summary>
    public async Task<string[]> AuditAsync()
    {
        await StopAsync();
        await _audit.AppendAsync(EventKinds.Named("end"), "", "", null, null);
        return
        [
            .. _audit.Read(new AuditRequest()).Records
                .Where(record => record.Kind.StartsWith("re", StringComparison.Ordinal))
                .Select(record => $"{record.Kind} by {Caller.Of(record)}: {record.Text}"),
        ];
    }

    /// <summary>What the recorded changes are about; call <see cref="AuditAsync"/> first.</summary>
    public IEnumerable<string> Subjects() => _audit.Read(new AuditRequest()).Records
        .Where(record => record.Kind == "request").Select(record => record.Subject);

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        await _audit.CloseAsync();
        _temp.Dispose();
    }

    private void Certify(AuthorityRecord record)
    {
        _authority = record;
        using var authority =
            ClusterAuthority.Load(record.CertificatePem, record.KeyPem, TimeProvider.System);
        NewKey key = NodeCredentials.MakeKey(new NodeId(2));
        Certificate = SslStreamCertificateContext.Create(
            X509Certificate2.CreateFromPem(authority.Issue(new NodeId(2), key.Request), key.KeyPem), null,
            offline: true);
    }
}
