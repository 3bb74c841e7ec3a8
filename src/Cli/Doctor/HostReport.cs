using Ublk.Common;
using Ublk.Node.Hosting;

namespace Ublk.Cli.Doctor;

/// <summary>One thing that a host can or cannot do.</summary>
/// <param name="Name">Its name, as given to <c>doctor --need</c>.</param>
/// <param name="Works">Whether every check that it depends on has passed.</param>
/// <param name="LeastKernel">The oldest Linux that has it; only shown, never compared.</param>
/// <param name="Description">What it lets an operator do.</param>
internal sealed record CapabilityReport(string Name, bool Works, string LeastKernel, string Description);

/// <summary>Doctor's report: the checks, and what follows from them.</summary>
/// <param name="Verdict">full, copying, nbd-only, witness-only or unusable.</param>
/// <param name="Capabilities">Every capability, whether it works or not.</param>
internal sealed record HostReport(
    string Verdict, IReadOnlyList<CheckReport> Checks, IReadOnlyList<CapabilityReport> Capabilities)
{
    /// <summary>The capability to serve ublk devices.</summary>
    public const string Devices = "ublk";

    /// <summary>The capability to be a witness.</summary>
    public const string Witness = "witness";

    /// <summary>Verdict: volumes can be served, but not as ublk devices.</summary>
    public const string NbdOnly = "nbd-only";

    /// <summary>The names of all capabilities.</summary>
    public static string[] Names => [.. Of([], []).Capabilities.Select(one => one.Name)];

    /// <summary>Concludes what a host can do. A check of the host that did not run has not passed.</summary>
    /// <param name="disk">The checks of a data directory, if one was named.</param>
    /// <param name="isWitness">Whether the host is a witness, or is meant to be one.</param>
    public static HostReport Of(
        IReadOnlyList<CheckReport> host, IReadOnlyList<CheckReport> disk, bool isWitness = false)
    {
        CheckReport[] failed = [.. disk.Where(check => check.Result == CheckReport.Failed)];
        bool Passed(string name) => host.Any(check => check.Name == name && check.Result == CheckReport.Ok);
        bool connects = Passed(HostChecks.Connections);
        bool hasDevices = Passed(HostChecks.Device);
        bool hasZeroCopy = hasDevices && Passed(HostChecks.ZeroCopy);
        return new HostReport(
            VerdictOf(hasZeroCopy, hasDevices, connects, isWitness && failed.Length == 0),
            [.. host, .. disk],
            [
                new("node", connects && Array.TrueForAll(failed, check => check.Name != DiskProbe.Filesystem),
                    "6.1", "be a node of a cluster and hold replicas"),
                new("nbd", connects, "6.1", "serve volumes, mirrors and images to NBD clients"),
                new(Devices, hasDevices, "6.5", "serve them as block devices of this host"),
                new("zero-copy", hasZeroCopy, "6.16", "read from a ublk device without a copy"),
                new("resize", hasDevices && Passed(HostChecks.Resize), "6.16",
                    "grow a ublk device while it is in use"),
                new("quiesce", hasDevices && Passed(HostChecks.Quiesce), "6.16",
                    "pause a ublk device for an upgrade"),
                new("safe-stop", hasDevices && Passed(HostChecks.SafeStop), "7.0",
                    "refuse to stop a ublk device that any process has open"),
                new(Witness, failed.Length == 0, "any",
                    "only vote on the metadata; needs neither io_uring nor ublk"),
            ]);
    }

    /// <summary>Those of the needed capabilities that do not work. They decide the exit code.</summary>
    public string[] MissingOf(string[] needed) => [.. needed.Except(
        Capabilities.Where(one => one.Works).Select(one => one.Name), StringComparer.Ordinal)];

    /// <summary>The sentence that says whether the host has the needed capabilities.</summary>
    public string ReadinessFor(string[] needed)
    {
        if (Verdict == NbdOnly && MissingOf(needed) is [Devices])
        {
            return "This host is not ready to serve ublk devices, but it can use NBD.";
        }

        if (MissingOf(needed) is [_, ..] missing)
        {
            return $"This host is not ready to {Phrase.Or([.. missing.Select(PurposeOf)])}.";
        }

        // The witness capability depends on all checks of the disk, and on nothing else.
        string warning = MissingOf([Witness]) is [] ? "" : ", but its disk has failed a check";
        string purposes = Phrase.And(needed.Distinct(StringComparer.Ordinal).Select(PurposeOf));
        return $"This host is ready to {purposes}{warning}.";
    }

    private string PurposeOf(string capability) => capability switch
    {
        "node" => "hold replicas",
        "nbd" => "serve volumes over NBD",
        Devices => "serve volumes as block devices",
        Witness => "be a witness",
        _ => Capabilities.First(one => one.Name == capability).Description,
    };

    private static string VerdictOf(bool hasZeroCopy, bool hasDevices, bool connects, bool canWitness)
    {
        if (hasDevices)
        {
            return hasZeroCopy ? "full" : "copying";
        }

        if (connects)
        {
            return NbdOnly;
        }

        return canWitness ? "witness-only" : "unusable";
    }
}
