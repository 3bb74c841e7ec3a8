using System.Globalization;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Volumes.Devices;
using Ublk.Replication.State;

namespace Ublk.Node.Volumes;

/// <summary>Which run of the daemon served a volume, and in which epoch.</summary>
/// <param name="Nonce">Identifies the run.</param>
internal sealed record ServedLife(ulong Nonce, ulong Epoch);

/// <summary>
/// A node's device records and sockets, kept on a memory filesystem until the next boot. They tell the next
/// daemon which device serves which volume.
/// </summary>
/// <param name="root">The run directory of the program.</param>
internal sealed class VolumeRunDirectory(string root)
{
    private static readonly string[] s_left =
        ["*.server", "*.device", "*.started", "*.standby", "*.exclusion", "*.guest"];

    private readonly string _path = Path.Combine(root, "volumes");
    private readonly string _slowRestart = Path.Combine(root, Heartbeat.SlowRestartFile);
    private readonly DeviceRecords _devices = new(root);

    /// <summary>The directory of the replicas' live pages.</summary>
    public string LiveDirectory { get; } = Path.Combine(root, "live");

    public bool IsRestartSlow => File.Exists(_slowRestart);

    /// <summary>Where NBD clients find a volume that is exported without an address.</summary>
    public string SocketOf(string volume) => Path.Combine(_path, $"{volume}.nbd");

    /// <summary>Where a hypervisor finds a volume that is served by vhost-user without a path.</summary>
    public string VhostUserSocketOf(string volume) =>
        Path.GetFullPath(Path.Combine(_path, $"{volume}.vhost"));

    /// <summary>The record of a volume's <see cref="GuestSocket"/>.</summary>
    public string GuestOf(string volume) => Path.Combine(_path, $"{volume}.guest");

    /// <summary>The folder of the <see cref="NbdGuests"/> that are refused.</summary>
    public string StaleGuests => Path.Combine(_path, "stale-guests");

    /// <summary>The folder of a volume's other <see cref="NbdGuests"/>.</summary>
    public string NbdGuestsOf(string volume) => Path.Combine(_path, $"{volume}.nbd-guests");

    /// <summary>The NBD socket of a volume that is attached only for a benchmark.</summary>
    public string BenchSocketOf(string volume) => Path.GetFullPath(Path.Combine(_path, $"{volume}.bench"));

    /// <summary>Where the kernel's NBD client reaches a volume for which it is the device.</summary>
    public string DeviceSocketOf(string volume) => Path.GetFullPath(Path.Combine(_path, $"{volume}.dev"));

    /// <inheritdoc cref="DeviceRecords.LinkOf"/>
    public string LinkOf(string volume) => _devices.LinkOf(volume);

    /// <summary>The page of counters of a volume's device.</summary>
    public string CountersOf(string volume) => Path.Combine(_path, $"{volume}.counters");

    /// <summary>Creates the directory.</summary>
    public void Create() => Directory.CreateDirectory(_path,
        UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);

    /// <summary>The device that serves a volume; null if none is recorded.</summary>
    public DeviceNumber? DeviceOf(string volume) =>
        File.Exists(DevicePath(volume)) ? DeviceNumber.Parse(File.ReadAllText(DevicePath(volume))) : null;

    /// <summary>Whether the ublk device with a volume's recorded number is still that volume's.</summary>
    public bool IsUblkDeviceOf(string volume, int number) => _devices.IsCurrent(DevicePath(volume), number);

    /// <summary>Records which device serves a volume.</summary>
    public void KeepDevice(string volume, DeviceNumber device)
    {
        WholeFile.Write(DevicePath(volume), device.ToString());
        if (!device.IsNbd)
        {
            DeviceRecords.Bind(DevicePath(volume), device.Number);
        }

        DeviceLink.Make(LinkOf(volume), device.Path);
        File.Delete(NewDevicePath(volume));
    }

    /// <summary>Records the ublk device that is being started for a volume.</summary>
    public void KeepNewDevice(string volume, int number) =>
        WholeFile.Write(NewDevicePath(volume), new DeviceNumber(number, IsNbd: false).ToString());

    /// <summary>Forgets a volume's new device. Returns it, unless it has another record.</summary>
    public int? TakeNewDevice(string volume)
    {
        if (!File.Exists(NewDevicePath(volume)))
        {
            return null;
        }

        int? number = DeviceNumber.Parse(File.ReadAllText(NewDevicePath(volume)))?.Number;
        File.Delete(NewDevicePath(volume));
        return number is null || _devices.IsRecorded(number.Value) ? null : number;
    }

    /// <summary>
    /// Changes whenever the users of a volume lose it, but not at a restart of the daemon. Null while this
    /// host does not have the volume.
    /// </summary>
    public string? AttachmentTagOf(string volume) => !File.Exists(ServerPath(volume)) ? null
        : $"{volume}:{WholeFile.Read(FirstEpochPath(volume))}:" +
            DeviceRecords.SequenceOf(LinkedDeviceOf(volume) ?? "none");

    /// <summary>The path to which a volume's link leads; null if there is no link.</summary>
    public string? LinkedDeviceOf(string volume) => new FileInfo(LinkOf(volume)).LinkTarget;

    /// <summary>
    /// Records that a volume's device sends no flushes, so that writes must be durable as long as it exists.
    /// </summary>
    public void KeepWriteThrough(string volume) => WholeFile.Write(WriteThroughPath(volume), "");

    /// <inheritdoc cref="KeepWriteThrough"/>
    public bool IsWriteThrough(string volume) => File.Exists(WriteThroughPath(volume));

    /// <summary>Removes the records, link and counters of a volume's device or guest.</summary>
    public void ForgetDevice(string volume)
    {
        // After a boot, the directory does not exist until a volume is served.
        if (Directory.Exists(_path))
        {
            if (DeviceOf(volume) is { } device)
            {
                DeviceLink.Remove(LinkOf(volume), device.Path);
            }

            DeviceRecords.Delete(DevicePath(volume));
            File.Delete(CountersOf(volume));
            File.Delete(WriteThroughPath(volume));
            File.Delete(GuestOf(volume));
        }
    }

    /// <summary>The daemon run that last served a volume; null if unknown.</summary>
    public ServedLife? ServerOf(string volume) =>
        PairIn(ServerPath(volume)) is var (nonce, epoch) ? new ServedLife(nonce, epoch) : null;

    /// <summary>The exclusion that this node has last proposed for a volume; null for none.</summary>
    public ProposedExclusion? ExclusionOf(string volume) =>
        PairIn(ExclusionPath(volume)) is var (epoch, number) ? new ProposedExclusion(epoch, number) : null;

    /// <summary>Records an exclusion before it is proposed: the log may accept it after this run.</summary>
    public void KeepExclusion(string volume, ProposedExclusion proposed)
    {
        Create();
        WholeFile.Write(ExclusionPath(volume),
            string.Create(CultureInfo.InvariantCulture, $"{proposed.Epoch} {proposed.Configuration}"));
    }

    /// <summary>
    /// Records which daemon run serves a volume; the next run may start before the metadata records this one.
    /// </summary>
    public void KeepServer(string volume, ServedLife life)
    {
        try
        {
            Create();
            if (!File.Exists(ServerPath(volume)))
            {
                WholeFile.Write(FirstEpochPath(volume), life.Epoch.ToString(CultureInfo.InvariantCulture));
            }

            WholeFile.Write(ServerPath(volume),
                string.Create(CultureInfo.InvariantCulture, $"{life.Nonce} {life.Epoch}"));
        }
        catch (IOException)
        {
            // Out of space: serve the volume anyway. The next run may have to wait for a lease, and must
            // treat this run's device as outdated.
        }
    }

    /// <summary>Records that this node no longer serves a volume.</summary>
    public void ForgetServer(string volume)
    {
        if (Directory.Exists(_path))
        {
            File.Delete(ServerPath(volume));
            File.Delete(FirstEpochPath(volume));
            File.Delete(ExclusionPath(volume));
            ForgetStandby(volume);
        }
    }

    /// <summary>
    /// Records that a shared volume's turn may be the other node's, whatever the local metadata says.
    /// </summary>
    public void KeepStandby(string volume)
    {
        Create();
        WholeFile.Write(StandbyPath(volume), "");
    }

    /// <summary>Whether <see cref="KeepStandby"/> was called since this node's last turn began.</summary>
    public bool IsStandby(string volume) => File.Exists(StandbyPath(volume));

    /// <summary>Records that this node has a volume's turn.</summary>
    public void ForgetStandby(string volume)
    {
        if (IsStandby(volume))
        {
            File.Delete(StandbyPath(volume));
        }
    }

    /// <summary>Records that a volume's start hook is run (<see cref="VolumeHook"/>).</summary>
    public void KeepStarted(string volume, string? device)
    {
        Create();
        WholeFile.Write(StartedPath(volume), device ?? "");
    }

    /// <summary>The device that the start hook was given; empty for none.</summary>
    public string StartedDeviceOf(string volume) => File.ReadAllText(StartedPath(volume));

    /// <summary>Whether a volume's start hook was run, and its stop hook was not.</summary>
    public bool IsStarted(string volume) => File.Exists(StartedPath(volume));

    /// <summary>Records that a volume's stop hook was run.</summary>
    public void ForgetStarted(string volume) => File.Delete(StartedPath(volume));

    /// <summary>Records that a volume's filesystem may be frozen, and what the hook was told.</summary>
    public void KeepFrozen(string volume, string? device, string? nbd)
    {
        Create();
        WholeFile.Write(FrozenPath(volume), $"{device}\n{nbd}");
    }

    /// <summary>Records that a volume's thaw hook was run.</summary>
    public void ForgetFrozen(string volume) => File.Delete(FrozenPath(volume));

    /// <summary>The volumes whose freeze hook was run, and whose thaw hook was not.</summary>
    public IReadOnlyList<(string Volume, string? Device, string? Nbd)> Frozen() => !Directory.Exists(_path)
        ? []
        : [
            .. from file in Directory.EnumerateFiles(_path, "*.frozen")
               let lines = File.ReadAllLines(file)
               select (Path.GetFileNameWithoutExtension(file), lines.ElementAtOrDefault(0),
                   lines.ElementAtOrDefault(1)),
        ];

    /// <summary>Volumes with a record of a server, device, guest, start hook, standby or exclusion.</summary>
    public IReadOnlyList<string> Volumes() => Directory.Exists(_path)
        ? [.. s_left.SelectMany(kind => Directory.EnumerateFiles(_path, kind))
            .Select(Path.GetFileNameWithoutExtension).OfType<string>().Distinct(StringComparer.Ordinal)]
        : [];

    private static (ulong First, ulong Second)? PairIn(string path)
    {
        string[] words = File.Exists(path) ? File.ReadAllText(path).Split(' ') : [];
        return words.Length == 2 && ulong.TryParse(words[0], CultureInfo.InvariantCulture, out ulong first) &&
            ulong.TryParse(words[1], CultureInfo.InvariantCulture, out ulong second) ? (first, second) : null;
    }

    private string ExclusionPath(string volume) => Path.Combine(_path, $"{volume}.exclusion");

    private string DevicePath(string volume) => _devices.OfVolume(volume);

    private string NewDevicePath(string volume) => Path.Combine(_path, $"{volume}.new-number");

    private string WriteThroughPath(string volume) => Path.Combine(_path, $"{volume}.write-through");

    private string FrozenPath(string volume) => Path.Combine(_path, $"{volume}.frozen");

    private string ServerPath(string volume) => Path.Combine(_path, $"{volume}.server");

    private string FirstEpochPath(string volume) => Path.Combine(_path, $"{volume}.first-epoch");

    private string StandbyPath(string volume) => Path.Combine(_path, $"{volume}.standby");

    private string StartedPath(string volume) => Path.Combine(_path, $"{volume}.started");
}
