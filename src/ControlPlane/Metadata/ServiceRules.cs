using System.Buffers;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Valid services. Nodes write a service's texts into unit files, so no text may have a character that means
/// anything there.
/// </summary>
internal static class ServiceRules
{
    /// <summary>Each node reports on each service in every heartbeat.</summary>
    public const int MaxServices = 100;

    /// <summary>The most volumes of one service, and the most units and addresses.</summary>
    public const int MaxParts = 16;

    public const int MostRestarts = 1000;

    private const long MostSeconds = 86_400;

    // systemd allows 255 characters, and a drop-in's directory needs two more.
    private const int MaxUnitLength = 250;
    private const string Letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

    private static readonly SearchValues<char> s_unitLetters = SearchValues.Create(Letters + @":_.@-\");
    private static readonly SearchValues<char> s_pathLetters = SearchValues.Create(Letters + ":_.@-+/");
    private static readonly string[] s_unitTypes = [".service", ".mount", ".socket", ".target", ".timer"];

    // Other options could give up flushes or the journal, or let a remote access reach the host's files.
    private static readonly string[] s_mountOptions =
    [
        "noatime", "nodiratime", "relatime", "strictatime", "lazytime", "noexec", "discard", "nodiscard",
        "acl", "user_xattr", "usrquota", "grpquota", "prjquota", "errors=remount-ro", "data=ordered",
        "data=journal", "commit=", "stripe=", "inode64", "largeio", "swalloc", "allocsize=", "logbufs=",
        "logbsize=", "compress=", "subvol=", "context=",
    ];

    /// <summary>The name of a unit as systemctl reads it: one without a type is a service.</summary>
    public static string FullUnit(string unit) => HasType(unit) ? unit : $"{unit}.service";

    /// <summary>A path without repeated or trailing slashes.</summary>
    public static string PlainPath(string path) => !path.StartsWith('/') ? path
        : "/" + string.Join('/', path.Split('/', StringSplitOptions.RemoveEmptyEntries));

    /// <summary>The unit of a valid mount point, as systemd-escape(1) names it.</summary>
    public static string MountUnitOf(string path) => string.Concat(path[1..].Select((letter, at) =>
        letter switch
        {
            '/' => "-",
            '-' or '@' or '+' => $@"\x{(int)letter:x2}",
            '.' when at == 0 => @"\x2e",
            _ => $"{letter}",
        })) + ".mount";

    public static string? ProblemOfUnit(string? unit) =>
        unit is [not ('-' or '.' or '@'), ..] and { Length: <= MaxUnitLength } && HasType(unit) &&
        !unit.AsSpan().ContainsAnyExcept(s_unitLetters) && !unit.Contains("@.", StringComparison.Ordinal) &&
        !unit.StartsWith("qublk", StringComparison.Ordinal) ? null
            : $"'{unit}' cannot be a unit of a service: name one of your own, such as postgresql@17-main";

    public static string? ProblemOfMount(string? path) =>
        path is ['/', _, ..] && !path.AsSpan().ContainsAnyExcept(s_pathLetters) &&
        path.Split('/').Skip(1).All(part => part is not ("" or "." or "..")) &&
        MountUnitOf(path).Length <= MaxUnitLength ? null
            : $"'{path}' cannot be a mount point: use an absolute path of letters, digits and " +
                "'-_.:@+', such as /srv/pg";

    /// <summary>Why a definition is invalid in itself; null if it is valid.</summary>
    public static string? ProblemOf(ServiceDefinition? service)
    {
        if (service is not { Volumes.Count: > 0 and <= MaxParts, Units.Count: <= MaxParts } ||
            service.Volumes.Any(one => one is null))
        {
            return $"a service has 1 to {MaxParts} volumes, and at most {MaxParts} units";
        }

        if (service.OtherAddresses is { } others && (service.Address is null || others.Count >= MaxParts))
        {
            return $"a service has a first address, and at most {MaxParts - 1} others";
        }

        if (service is { StartSeconds: < 1 or > MostSeconds } or { StopSeconds: < 1 or > MostSeconds } or
            { MaxRestarts: < 0 or > MostRestarts })
        {
            return $"a service's timeouts are 1s to 1d, and it allows 0 to {MostRestarts} restarts";
        }

        // Nodes permit units, and so also the addresses that come with them.
        if (service is { Address: not null, Units: [] })
        {
            return "a service with an address needs a unit";
        }

        return service.Volumes.Select(one => ClusterRules.ProblemOfName(one.Volume))
            .Concat(service.Mounts().Select(ProblemOfMount))
            .Concat(service.AllUnits().Select(ProblemOfUnit))
            .Concat(service.MountOptions?.Split(',').Select(ProblemOfMountOption) ?? [])
            .Append(service.MountOptions is null || service.Mounts().Any() ? null
                : "a service with mount options needs a volume with a mount point")
            .Concat(service.Hosts?.DefaultIfEmpty("").Select(ClusterRules.ProblemOfName) ?? [])
            .Concat(service.Addresses().Where(text => ServiceAddress.Parse(text) is null).Select(text =>
                $"'{text}' cannot be a floating address: use one such as 192.0.2.50/24 or 192.0.2.50@eth1"))
            .Append(service.Check is null || (service.CheckPort(), service.CheckUnit()) is not (null, null)
                ? null : $"'{service.Check}' is not a check: use tcp:PORT or unit:NAME")
            .FirstOrDefault(problem => problem is not null) ??
            PartsOf(service).GroupBy(one => one.Key, StringComparer.Ordinal).Where(same => same.Count() > 1)
                .Select(same => $"{same.First().Title} is named twice").FirstOrDefault();
    }

    /// <summary>Why a valid definition does not fit the cluster; null if it does.</summary>
    public static string? ConflictOf(ClusterState state, string name, ServiceDefinition service) =>
        service.Volumes.Select(one => state.Volume(one.Volume) switch
            {
                null => $"there is no volume {one.Volume}; create it first: " +
                    $"qublk volume create {one.Volume} --size 10G",
                { Standing: not VolumeStanding.Ready } half => ClusterRules.NotReady(half),
                var volume => DrillVolume.Is(volume) ? $"volume {one.Volume} belongs to a drill" : null,
            })
            .Concat(
                from other in state.Services
                where other.Name != name
                from part in PartsOf(other.Definition).IntersectBy(
                    PartsOf(service).Select(one => one.Key), one => one.Key, StringComparer.Ordinal)
                select $"{part.Title} belongs to service {other.Name}")
            .FirstOrDefault(problem => problem is not null);

    /// <summary>Why a volume cannot be attached, detached or shared by itself; null if it can.</summary>
    public static string? ObstacleOf(VolumeRecord volume) => volume.Attachment?.Service is not { } service
        ? null
        : $"volume {volume.Name} follows service {service}; move that with 'qublk service move {service}', " +
            $"or stop it with 'qublk service stop {service}'";

    /// <summary>Why a volume cannot be renamed or deleted; null if it can.</summary>
    public static string? ObstacleToLosing(ClusterState state, string volume) =>
        state.ServiceOf(volume) is not { Name: var service } ? null
            : $"volume {volume} belongs to service {service}; see 'qublk service delete --help'";

    private static string? ProblemOfMountOption(string option)
    {
        bool isKnown = s_mountOptions.Any(known => known.EndsWith('=')
            ? option.StartsWith(known, StringComparison.Ordinal) && option.Length <= MaxUnitLength &&
                option.Length > known.Length && !option.AsSpan(known.Length).ContainsAnyExcept(s_pathLetters)
            : option == known);
        return isKnown ? null
            : $"'{option}' cannot be a mount option of a service: use {string.Join(", ", s_mountOptions)}";
    }

    private static bool HasType(string unit) =>
        s_unitTypes.Any(type => unit.EndsWith(type, StringComparison.Ordinal));

    // What two services cannot share, because they may come to one host.
    private static IEnumerable<(string Key, string Title)> PartsOf(ServiceDefinition service) =>
    [
        .. service.Volumes.Select(one => ($"volume {one.Volume}", $"volume {one.Volume}")),
        .. service.Mounts().Select(path => (MountUnitOf(path), $"mount point {path}")),
        .. service.AllUnits().Select(unit => (unit, $"unit {unit}")),
        .. service.Addresses().Select(text => $"address {ServiceAddress.Parse(text)?.Address}")
            .Select(title => (title, title)),
    ];
}
