using System.Security.Cryptography.X509Certificates;
using System.Text;
using Microsoft.Extensions.Time.Testing;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.Node.Audit;
using Ublk.Node.Drills.History;
using Ublk.Node.Drills.Reports;
using Ublk.Tests.Unit.Uring;
using Ublk.Wire.Ids;
using Xunit;

namespace Ublk.Tests.Unit.Drills;

/// <summary>Signed reports, years after their certificate has expired.</summary>
public sealed class ReportTests : IDisposable
{
    private const string Markup = "<script>alert('&')</script>";

    private static readonly DateTimeOffset s_then = new(2020, 1, 1, 0, 0, 0, TimeSpan.Zero);

    private readonly TempDirectory _temp = new();
    private readonly ClusterAuthority _authority = NewAuthority();
    private int _count;

    public void Dispose()
    {
        _authority.Dispose();
        _temp.Dispose();
    }

    [Fact]
    public void AnyChangedOrMissingFileIsRefused()
    {
        string directory = Save(report => report);
        Assert.Empty(Verify(directory).Problems);
        foreach (string path in ReportStore.FileNames.Select(name => Path.Combine(directory, name)))
        {
            byte[] bytes = File.ReadAllBytes(path);
            for (int at = 0; at < bytes.Length; at += 1 + (bytes.Length / 60))
            {
                File.WriteAllBytes(path, [.. bytes[..at], (byte)(bytes[at] ^ 1), .. bytes[(at + 1)..]]);
                Assert.False(Verify(directory).IsValid, $"{path} at {at}");
            }

            File.Delete(path);
            Assert.Contains("is missing", Assert.Single(Verify(directory).Problems));
            File.WriteAllBytes(path, bytes);
        }
    }

    [Fact]
    public void AReportThatIsTakenOutOfASeriesIsMissed()
    {
        string[] series = [Save(one => one), Save(one => one)];
        Assert.Equal(2, Verify(_temp.Root).Checked.Count);
        Directory.Delete(series[1], recursive: true);
        _ = Save(one => one);
        Assert.Contains(
            "before this one is missing", Assert.Single(Verify(_temp.Root).Problems));
    }

    [Fact]
    public void ASignerMustBeOfTheTrustedAuthorityAndValidAtTheTime()
    {
        using ClusterAuthority other = NewAuthority();
        (string directory, string file) = (Save(report => report), _temp.File("authority.pem"));
        File.WriteAllText(file, _authority.CertificatePem);
        Assert.True(ReportVerifier.Verify(directory, file).IsValid);
        File.WriteAllText(file, other.CertificatePem);
        Assert.Contains("authority", Assert.Single(ReportVerifier.Verify(directory, file).Problems));
        Assert.Contains("not valid when", Assert.Single(
            Verify(Save(report => report with { EndedAt = s_then.AddYears(1) })).Problems));
    }

    [Fact]
    public void EventsMustEndAtTheHeadThatTheReportNames() =>
        Assert.Contains("audit log of node a", Assert.Single(
            Verify(Save(report => report with { Nodes = [new("a", "", 0, AuditChain.Start)] })).Problems));

    [Fact]
    public void ANullInAListIsNoReport() => Assert.Equal(ExitCode.BadImage, Assert.Throws<CommandException>(
        () => ReportStore.Parse(Encoding.UTF8.GetBytes(
            File.ReadAllText(Path.Combine(Save(one => one), ReportStore.Json))
                .Replace("\"nodes\": [", "\"nodes\": [null,")))).Code);

    [Fact]
    public void AnEmptyDirectoryIsNotValid() => Assert.Equal(
        ExitCode.NotFound,
        Assert.Throws<CommandException>(() => Verify(_temp.Root)).Code);

    [Fact]
    public void ThePageLoadsNothingAndShowsTextAsText()
    {
        string page = ReportPage.Of(Sample("id"));
        Assert.Contains("&lt;script&gt;", page);
        Assert.Contains("<svg", page);
        Assert.DoesNotMatch(@"<script|<link|src=|href=|url\(|@import|NaN|Infinity", page);
    }

    internal static DrillReport Sample(string id) => new()
    {
        Id = id, Cluster = "c", Coordinator = "a", BeganAt = s_then, EndedAt = s_then.AddMinutes(1),
        Scenario = "kill", Summary = Markup, Level = 3, StartedBy = new Caller(0, Markup), Affected = [],
        Parameters = new DrillRequest { Scenario = "kill", Reason = Markup }, Verdict = Verdict.Pass,
        Prechecks = [new("name", true, Markup)], Fault =
            new FaultReport("a", Markup, 1, 3, null, [Markup], null),
        Latency = [new LatencySlice(0, 1, 0, 0, 0), new LatencySlice(2, 0, null, null, 1)],
        Nodes = [new ReportNode("a", Markup, 0, null)], Timeline = [new(1, "a", "kind", "v", Markup, 0)],
    };

    private static ClusterAuthority NewAuthority() =>
        ClusterAuthority.Create(new ClusterId(1), new FakeTimeProvider(s_then));

    private Verification Verify(string directory)
    {
        File.WriteAllText(_temp.File("own.pem"), _authority.CertificatePem);
        return ReportVerifier.Verify(directory, _temp.File("own.pem"));
    }

    private string Save(Func<DrillReport, DrillReport> change)
    {
        NewKey key = NodeCredentials.MakeKey(new NodeId(1));
        using var signer = X509Certificate2.CreateFromPem(
            _authority.Issue(new NodeId(1), key.Request, ClusterAuthority.NodeLife), key.KeyPem);
        var record = new AuditRecord
        {
            Seq = 5, PreviousSha256 = "", At = s_then, BoottimeNs = 0, BootId = "", Node =
                "a", DaemonNonce = 1,
            Kind = "kind", Subject = "v", Text = "text",
        };
        string line = AuditChain.LineOf(record);
        DrillReport report = change(Sample($"20200101-00000{_count++}-abcd") with
        {
            Nodes = [new ReportNode("a", "", 0, AuditChain.HeadOf(record, line))],
        });
        var store = new ReportStore(_temp.Root);
        _ = store.Save(
            report, Histories.Of(1, 5, 1).ToJsonLines(), Encoding.UTF8.GetBytes(line + '\n'), signer,
            _authority.CertificatePem);
        return store.PathOf(report.Id);
    }
}
