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

    /// <summary>The units that are active while the service runs.</summary>
    public string[] Running => [.. Mounts, .. service.Units, .. Address];

    private IEnumerable<ServiceVolume> Mounted => service.Volumes.Where(one => one.Mount is not null);

    private ServiceFiles Files => new(runDirectory, name);

    /// <summary>The text of each file, by its path in a directory of units.</summary>
    public IEnumerable<(string Path, string Text)> All()
    {
        string header = $"# The daemon writes this file for service {name}.\n[Unit]\n";
        yield return (Target, header + $"""
            Description=qublk: service {name} on this host, with {string.Join(' ', service.Volumes)}
            {Needs(AfterDaemon)}
            DefaultDependencies=no
            Conflicts=shutdown.target
            Before=shutdown.target
            AssertPathExists={Literal(Files.Started)}

            """);
        foreach (ServiceVolume volume in Mounted)
        {
            string device = new DeviceRecords(runDirectory).LinkOf(volume.Volume);
            yield return (CheckOf(volume), header + $"""
                Description=qublk: filesystem check of volume {volume.Volume}
                {Needs(Target)}
                [Service]
                Type=oneshot
                RemainAfterExit=yes
                ExecStart=fsck -M -a {Quoted(device)}
                SuccessExitStatus=1

                """);

            // By default a mount comes before local-fs.target, and so before the daemon. Whoever can write to
            // a volume must not become root through its files.
            yield return (ServiceRules.MountUnitOf(volume.Mount!), header + $"""
                {Needs(Target, CheckOf(volume))}
                DefaultDependencies=no
                Conflicts=umount.target
                Before=umount.target
                [Mount]
                What={Literal(device)}
                Where={volume.Mount}
                Options=nosuid,nodev

                """);
        }

        string[] earlier = [];
        foreach (string unit in service.Units)
        {
            yield return ($"{unit}.d/qublk-service.conf",
                $"{header}{Needs([Target, .. Mounts])}{After(earlier)}\n");
            earlier = [unit];
        }

        foreach (string unit in Address)
        {
            ProcessStartInfo holder = OwnProgram.StartOf([AddressHolder.Verb, service.Address!, Files.Lease]);
            yield return (unit, header + $"""
                Description=qublk: address {service.Address} of service {name}
                {Needs([Target, .. Mounts])}{After(earlier)}
                [Service]
                Type=notify
                ExecStart={string.Join(' ', holder.ArgumentList.Prepend(holder.FileName).Select(Quoted))}
                TimeoutStartSec=30
                Restart=on-abort
                CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW
                NoNewPrivileges=yes

                """);
        }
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
