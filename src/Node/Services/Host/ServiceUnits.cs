using System.Diagnostics;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Services.Host;

/// <summary>
/// The systemd units of a valid service. All require its target, so one stop ends them in reverse order, and
/// none of them starts on a host that does not have the service.
/// </summary>
internal sealed class ServiceUnits(string name, ServiceDefinition service, string runDirectory)
{
    /// <summary>The unit of deploy/systemd that orders services after the daemon.</summary>
    public const string AfterDaemon = "qublk-after-daemon.target";

    public string Target => $"qublk-service@{name}.target";

    public string[] FilesystemChecks => [.. Mounted.Select(CheckOf)];

    public string[] Mounts => [.. service.Mounts().Select(ServiceRules.MountUnitOf)];

    public string[] Address => service.Address is null ? [] : [$"qublk-address@{name}.service"];

    public string[] Guard => service.Units is [] ? [] : [$"qublk-guard@{name}.service"];

    /// <summary>The units that are active while the service runs.</summary>
    public string[] Running => [.. Mounts, .. service.Units, .. Address, .. Guard];

    /// <summary>The parts of the operator's units. They must stop before the mounts too.</summary>
    public string[] Parts { get; init; } = [];

    /// <summary>Whether a volume is known to have XFS.</summary>
    public Func<string, bool> HasXfs { get; init; } = _ => false;

    private IEnumerable<ServiceVolume> Mounted => service.Volumes.Where(one => one.Mount is not null);

    private string Header => $"# The daemon writes this file for service {name}.\n[Unit]\n";

    private ServiceFiles Files => new(runDirectory, name);

    /// <summary>The text of each file, by its path in a directory of units.</summary>
    public IEnumerable<(string Path, string Text)> All() =>
        [.. TargetAndMounts(), .. Helpers(), .. DropIns()];

    private IEnumerable<(string Path, string Text)> TargetAndMounts()
    {
        yield return (Target, Header + $"""
            Description=qublk: service {name} on this host, with {string.Join(' ', service.Volumes)}
            {Needs(AfterDaemon)}
            DefaultDependencies=no
            Conflicts=shutdown.target
            Before=shutdown.target
            AssertPathExists={Literal(Files.Started)}
            AssertPathExists={Literal(Files.UnitLease)}

            """);
        foreach (ServiceVolume volume in Mounted)
        {
            string device = new DeviceRecords(runDirectory).LinkOf(volume.Volume);
            yield return (CheckOf(volume), Header + $"""
                Description=qublk: filesystem check of volume {volume.Volume}
                {Needs(Target)}
                [Service]
                Type=oneshot
                RemainAfterExit=yes
                ExecStart=fsck -M -a {Quoted(device)}
                SuccessExitStatus=1

                """);

            // By default a mount comes before local-fs.target, and so before the daemon. Whoever can write to
            // a volume must not become root through its files. XFS would refuse a volume that a process still
            // uses through a device that is gone.
            string?[] options =
                [service.MountOptions, HasXfs(volume.Volume) ? "nouuid" : null, "nosuid,nodev"];
            yield return (ServiceRules.MountUnitOf(volume.Mount!), Header + $"""
                {Needs(Target, CheckOf(volume))}
                DefaultDependencies=no
                Conflicts=umount.target
                Before=umount.target
                [Mount]
                What={Literal(device)}
                Where={volume.Mount}
                Options={string.Join(',', options.OfType<string>())}

                """);
        }
    }

    private IEnumerable<(string Path, string Text)> Helpers()
    {
        foreach (string unit in Address)
        {
            yield return (unit, Header + $"""
                Description=qublk: address {string.Join(' ', service.Addresses())} of service {name}
                {Needs(Target)}
                [Service]
                Type=notify
                {Runs(AddressHolder.Verb, string.Join(',', service.Addresses()), Files.Lease)}
                TimeoutStartSec=30
                CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW

                """);
        }

        foreach (string unit in Guard)
        {
            yield return (unit, Header + $"""
                Description=qublk: stops service {name} if the daemon is gone
                {Needs(Target)}{After([.. Mounts, .. Address])}
                Before={string.Join(' ', Parts)}
                [Service]
                {Runs(ServiceGuard.Verb, name, runDirectory)}

                """);
        }
    }

    private IEnumerable<(string Path, string Text)> DropIns()
    {
        string[] earlier = Guard;
        foreach (string unit in service.Units)
        {
            yield return ($"{unit}.d/qublk-service.conf",
                $"{Header}{Needs([Target, .. Mounts])}{After(earlier)}\n{LateOrderOf(unit)}");
            earlier = [unit];
        }
    }

    // By default these types come before the daemon. With both orders, systemd would break the cycle at a
    // shutdown by leaving out the daemon's stop.
    private static string LateOrderOf(string unit) => Path.GetExtension(unit) switch
    {
        ".socket" or ".timer" =>
            "DefaultDependencies=no\nConflicts=shutdown.target\nBefore=shutdown.target\n",
        ".mount" => "DefaultDependencies=no\nConflicts=umount.target\nBefore=umount.target\n",
        _ => "",
    };

    private static string Runs(params string[] arguments)
    {
        ProcessStartInfo start = OwnProgram.StartOf(arguments);
        return $"""
            ExecStart={string.Join(' ', start.ArgumentList.Prepend(start.FileName).Select(Quoted))}
            Restart=on-abort
            NoNewPrivileges=yes
            """;
    }

    private static string CheckOf(ServiceVolume volume) => $"qublk-fsck@{volume.Volume}.service";

    private static string Needs(params string[] units) => $"Requires={string.Join(' ', units)}{After(units)}";

    private static string After(string[] units) =>
        units.Length == 0 ? "" : $"\nAfter={string.Join(' ', units)}";

    // These two are for the paths in this node's own settings.
    private static string Literal(string path) => path.Replace("%", "%%", StringComparison.Ordinal);

    private static string Quoted(string word) => $"\"{string.Concat(Literal(word).Select(Escaped))}\"";

    private static string Escaped(char letter) => letter switch
    {
        '"' or '\\' => $"\\{letter}",
        '$' => "$$",
        _ => $"{letter}",
    };
}
