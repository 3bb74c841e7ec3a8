using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.Node.Audit;

namespace Ublk.Node.Drills.Reports;

/// <summary>The result of 'drill verify'.</summary>
/// <param name="Checked">What is in order.</param>
/// <param name="Problems">What is not.</param>
internal sealed record Verification(IReadOnlyList<string> Checked, IReadOnlyList<string> Problems)
{
    public bool IsValid => Problems.Count == 0;
}

/// <summary>Checks reports and audit logs from their files alone.</summary>
/// <param name="trusted">SHA-256 of the keys of the trusted authorities.</param>
internal sealed class ReportVerifier(IReadOnlyList<string> trusted)
{
    private readonly List<string> _checked = [];
    private readonly List<string> _problems = [];

    // The hash of the last report of each coordinator.
    private readonly Dictionary<string, string> _last = new(StringComparer.Ordinal);

    /// <summary>Checks a report, a directory of reports, or an audit log.</summary>
    /// <param name="authority">
    /// A file with the certificates that must have issued the signer's; an audit log needs none.
    /// </param>
    /// <exception cref="CommandException">
    /// There is nothing to check, or no certificate to check a report with.
    /// </exception>
    public static Verification Verify(string directory, string? authority)
    {
        directory = File.Exists(directory) ? Path.GetDirectoryName(Path.GetFullPath(directory))! : directory;
        var verifier = new ReportVerifier(authority is null ? [] : KeysIn(authority));
        var store = new ReportStore(directory);
        string[] reports = ReportStore.FileNames.Any(name => File.Exists(Path.Combine(directory, name)))
            ? [directory] : [.. store.Ids.Select(store.PathOf)];
        if (reports.Length > 0 && authority is null)
        {
            throw new CommandException(ExitCode.Usage,
                "anybody can sign a report, so it is checked against the cluster's authority",
                "give authority.pem from a node's data directory with --authority");
        }

        Array.ForEach(reports, verifier.CheckReport);
        if (reports.Length == 0)
        {
            verifier.CheckAudit(new AuditSegments(directory));
        }

        return new Verification(verifier._checked, verifier._problems);
    }

    private static string[] KeysIn(string file)
    {
        try
        {
            if (File.Exists(file) &&
                AuthorityLine.CertificatesIn(File.ReadAllText(file)) is { Count: > 0 } all)
            {
                return [.. all.Select(one => ClusterAuthority.HashOf(one.PublicKey))];
            }
        }
        catch (CryptographicException)
        {
            // The advice is the same as for a file without a certificate.
        }

        throw new CommandException(ExitCode.Usage,
            $"--authority: {file} has no certificate", "give authority.pem from a node's data directory");
    }

    private static byte[] Read(string directory, string name)
    {
        string path = Path.Combine(directory, name);
        return File.Exists(path) ? File.ReadAllBytes(path) : throw Wrong($"{name} is missing");
    }

    private static CommandException Wrong(string problem) => new(ExitCode.BadImage, problem);

    private static void Need(bool holds, string problem)
    {
        if (!holds)
        {
            throw Wrong(problem);
        }
    }

    private static void CheckFiles(string directory, DrillReport report)
    {
        foreach (string name in ReportStore.FileNames.Except([ReportStore.Json, ReportStore.Signature],
            StringComparer.Ordinal))
        {
            Need(report.Files.Contains(new ReportFile(name, ReportStore.HashOf(Read(directory, name)))),
                $"{name} was changed");
        }

        ILookup<string?, string> lines = File.ReadLines(Path.Combine(directory, ReportStore.Events))
            .ToLookup(line => AuditChain.Read(line)?.Node, StringComparer.Ordinal);
        foreach (ReportNode node in report.Nodes)
        {
            (AuditHead? head, string? problem) = AuditChain.Follow(lines[node.Name]);
            Need(problem is null && (head is null || node.Audit is null || head == node.Audit),
                $"the audit log of node {node.Name} is broken: {problem ?? "it does not end at its head"}");
        }
    }

    private void CheckAudit(AuditSegments log)
    {
        (AuditHead? head, string? problem) = AuditChain.Follow(log.Lines);
        if (head is null)
        {
            throw new CommandException(ExitCode.NotFound,
                $"{log.Root} has no report and no audit log",
                "to get one: qublk drill report --to DIRECTORY");
        }

        IEnumerable<AuditRecord> records = log.Lines.Select(AuditChain.Read).OfType<AuditRecord>();
        ulong first = records.First().Seq;
        problem ??= first == 1 ||
            records.Any(record => record.Text == AuditChain.RemovalUpTo(first - 1)) ? null
            : $"the records before {first} are missing, and no record says that the log removed them";
        (problem is null ? _checked : _problems).Add("audit log: " +
            (problem ?? $"records {first} to {head.Seq} are whole; the last has SHA-256 {head.Sha256}"));
    }

    private void CheckReport(string directory)
    {
        try
        {
            byte[] json = Read(directory, ReportStore.Json);
            DrillReport report = ReportStore.Parse(json);
            string signer = $"{report.Cluster} {report.Coordinator}";
            string? previous = _last.GetValueOrDefault(signer);
            _last[signer] = ReportStore.HashOf(json);
            string signed = CheckSignature(report, json, Read(directory, ReportStore.Signature));
            CheckFiles(directory, report);
            Need(previous is null || previous == report.PreviousReportSha256,
                $"the report of node {report.Coordinator} before this one is missing, or was changed");
            _checked.Add($"{report.Id} {report.Scenario} {ReportText.WordOf(report.Verdict)}: SHA-256 " +
                $"{_last[signer]}, {signed}");
        }
        catch (Exception failure) when (failure is CommandException or CryptographicException)
        {
            _problems.Add($"{directory}: {failure.Message}");
        }
    }

    private string CheckSignature(DrillReport report, byte[] json, byte[] signature)
    {
        using var certificate = X509Certificate2.CreateFromPem(report.Certificate);
        using ECDsa? key = certificate.GetECDsaPublicKey();
        Need(key?.VerifyData(json, signature, HashAlgorithmName.SHA256, DSASignatureFormat.Rfc3279DerSequence)
            == true, $"the signature does not match {ReportStore.Json}");
        X509Certificate2Collection authorities =
            [.. AuthorityLine.TrustedIn(report.Authority ?? "", trusted)];
        Need(AuthorityLine.IsIssuedBy(certificate, authorities, []),
            "the signer's certificate is not from the cluster's authority");

        // A node's certificate lasts months, and a report years.
        DateTime ended = report.EndedAt.LocalDateTime;
        Need(ended >= certificate.NotBefore && ended <= certificate.NotAfter,
            "the signer's certificate was not valid when the drill ended");
        return $"signed by {certificate.GetNameInfo(X509NameType.SimpleName, forIssuer: false)} " +
            $"({report.Coordinator})";
    }
}
