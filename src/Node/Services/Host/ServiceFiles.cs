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
    private readonly Lock _lock = new();

    // A daemon must stop what it has started, also if somebody has deleted the file.
    private string? _started;

    /// <summary>Exists from the service's start to its stop.</summary>
    public string Started => PathOf("started");

    /// <summary>
    /// Holds the end of the address's lease, in nanoseconds of the <see cref="BootClock"/>.
    /// </summary>
    public string Lease => PathOf("lease");

    /// <summary>The same for the lease of the units.</summary>
    public string UnitLease => PathOf("alive");

    /// <summary>The definition from which the present units were written, if there are any.</summary>
    public KeptValue<ServiceDefinition> Installed => new(PathOf("json"), AdminJson.Line.ServiceDefinition);

    /// <summary>That definition, or one without parts.</summary>
    public ServiceDefinition Definition => Installed.Read() ?? new() { Volumes = [] };

    public LocalStart? Start =>
        ReadStarted()?.Split(' ') is [string placedAt, .. var attachments]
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

    public void KeepStart(ServiceRecord service) => KeepStarted(string.Join(' ',
        service.Definition.Volumes.Select(one => TagOf(one.Volume) ?? $"{one.Volume}:gone")
            .Prepend($"{service.PlacedAt}")));

    public void Renew(TimeSpan? units, TimeSpan? address)
    {
        void Keep(string path, TimeSpan? lease)
        {
            if (lease is { } time)
            {
                Write(path, $"{BootClock.NowNs + (long)time.TotalNanoseconds}");
            }
        }

        // A stop may have ended since the caller has looked. The next start must not find an address.
        lock (_lock)
        {
            Keep(Lease, _started is null ? null : address);
            Keep(UnitLease, units);
        }
    }

    public void ForgetStart()
    {
        lock (_lock)
        {
            Array.ForEach(Array.FindAll([Lease, Started], File.Exists), File.Delete);
            _started = null;
        }
    }

    public void Forget()
    {
        Installed.Forget();
        EndUnitLease();
    }

    public void EndUnitLease()
    {
        if (File.Exists(UnitLease))
        {
            File.Delete(UnitLease);
        }
    }

    private static string DirectoryIn(string runDirectory) => Path.Combine(runDirectory, "services");

    private string? ReadStarted()
    {
        lock (_lock)
        {
            return _started ??= WholeFile.Read(Started);
        }
    }

    private void KeepStarted(string text)
    {
        lock (_lock)
        {
            Write(Started, text);
            _started = text;
        }
    }

    private void Write(string path, string text)
    {
        _ = Directory.CreateDirectory(DirectoryIn(runDirectory));
        WholeFile.Write(path, text);
    }

    private string? TagOf(string volume) => new VolumeRunDirectory(runDirectory).AttachmentTagOf(volume);

    private string PathOf(string kind) => Path.Combine(DirectoryIn(runDirectory), $"{name}.{kind}");
}
