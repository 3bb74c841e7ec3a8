using System.Globalization;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Volumes;
using Ublk.Uring.Native;

namespace Ublk.Node.Services.Host;

/// <summary>What a host remembers of one service until its next boot, for the next daemon.</summary>
internal sealed class ServiceFiles(string runDirectory, string name)
{
    /// <summary>Exists from the service's start to its stop.</summary>
    public string Started => PathOf("started");

    /// <summary>
    /// Holds the end of the address's lease, in nanoseconds of the <see cref="BootClock"/>.
    /// </summary>
    public string Lease => PathOf("lease");

    /// <summary>The definition from which the present units were written, if there are any.</summary>
    public KeptValue<ServiceDefinition> Installed => new(PathOf("json"), AdminJson.Line.ServiceDefinition);

    public LocalStart? Start =>
        WholeFile.Read(Started)?.Split(' ') is [string placedAt, .. var attachments]
        ? new(ulong.Parse(placedAt, CultureInfo.InvariantCulture),
            attachments.All(tag => tag == TagOf(tag.Split(':')[0])), File.Exists(Lease))
        : null;

    public static IEnumerable<string> NamesIn(string runDirectory) =>
        Directory.Exists(DirectoryIn(runDirectory))
            ? Directory.GetFiles(DirectoryIn(runDirectory), "*.json")
                .Select(Path.GetFileNameWithoutExtension).OfType<string>()
            : [];

    /// <summary>The time that the lease in a file has left.</summary>
    public static TimeSpan LeaseIn(string file) =>
        long.TryParse(WholeFile.Read(file), CultureInfo.InvariantCulture, out long endNs)
            ? TimeSpan.FromMilliseconds((endNs - BootClock.NowNs) / 1e6) : TimeSpan.Zero;

    public void KeepStart(ServiceRecord service) => WholeFile.Write(Started, string.Join(' ',
        service.Definition.Volumes.Select(one => TagOf(one.Volume) ?? $"{one.Volume}:gone")
            .Prepend($"{service.PlacedAt}")));

    public void KeepLease(TimeSpan time) =>
        WholeFile.Write(Lease, $"{BootClock.NowNs + (long)time.TotalNanoseconds}");

    public void ForgetStart()
    {
        File.Delete(Lease);
        File.Delete(Started);
    }

    private static string DirectoryIn(string runDirectory) => Path.Combine(runDirectory, "services");

    private string? TagOf(string volume) => new VolumeRunDirectory(runDirectory).AttachmentTagOf(volume);

    private string PathOf(string kind) => Path.Combine(DirectoryIn(runDirectory), $"{name}.{kind}");
}
