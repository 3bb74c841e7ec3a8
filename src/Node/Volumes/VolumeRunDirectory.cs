using System.Globalization;
using Ublk.Node.Common;

namespace Ublk.Node.Volumes;

/// <summary>Which life of a daemon served a volume, and in which epoch.</summary>
/// <param name="Nonce">The life.</param>
/// <param name="Epoch">The epoch.</param>
internal sealed record ServedLife(ulong Nonce, ulong Epoch);

/// <summary>
/// What a node keeps of its devices and sockets until the next boot, on a memory filesystem: which device
/// serves which volume, for the daemon that takes it over.
/// </summary>
/// <param name="root">The run directory of the program.</param>
internal sealed class VolumeRunDirectory(string root)
{
    private static readonly string[] s_left = ["*.server", "*.device", "*.started"];

    private readonly string _path = Path.Combine(root, "volumes");

    /// <summary>Where live pages of replicas lie.</summary>
    public string LiveDirectory { get; } = Path.Combine(root, "live");

    /// <summary>Where NBD clients find a volume that is exported without an address.</summary>
    /// <param name="volume">Its name.</param>
    public string SocketOf(string volume) => Path.Combine(_path, $"{volume}.nbd");

    /// <summary>The path at which a volume's device is found, whatever its number.</summary>
    /// <param name="volume">Its name.</param>
    public string LinkOf(string volume) => Path.Combine(root, "devices", volume);

    /// <summary>The page of counters of a volume's device.</summary>
    /// <param name="volume">Its name.</param>
    public string CountersOf(string volume) => Path.Combine(_path, $"{volume}.counters");

    /// <summary>Makes it.</summary>
    public void Create() => Directory.CreateDirectory(_path,
        UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);

    /// <summary>The device that serves a volume; null where none was left.</summary>
    /// <param name="volume">Its name.</param>
    public int? DeviceOf(string volume)
    {
        string path = DevicePath(volume);
        return File.Exists(path) && int.TryParse(
            File.ReadAllText(path), NumberStyles.None, CultureInfo.InvariantCulture, out int device)
            ? device : null;
    }

    /// <summary>Keeps which device serves a volume.</summary>
    /// <param name="volume">Its name.</param>
    /// <param name="device">The device.</param>
    public void KeepDevice(string volume, int device)
    {
        WholeFile.Write(DevicePath(volume), device.ToString(CultureInfo.InvariantCulture));
        DeviceLink.Make(LinkOf(volume), device);
    }

    /// <summary>No device serves a volume any more.</summary>
    /// <param name="volume">Its name.</param>
    public void ForgetDevice(string volume)
    {
        // After a boot there is no directory before a volume is served.
        if (Directory.Exists(_path))
        {
            if (DeviceOf(volume) is { } device)
            {
                DeviceLink.Remove(LinkOf(volume), device);
            }

            File.Delete(DevicePath(volume));
            File.Delete(CountersOf(volume));
        }
    }

    /// <summary>Who served a volume last; null where that is not known.</summary>
    /// <param name="volume">Its name.</param>
    public ServedLife? ServerOf(string volume)
    {
        string path = ServerPath(volume);
        string[] words = File.Exists(path) ? File.ReadAllText(path).Split(' ') : [];
        return words.Length == 2 && ulong.TryParse(words[0], CultureInfo.InvariantCulture, out ulong nonce) &&
            ulong.TryParse(words[1], CultureInfo.InvariantCulture, out ulong epoch)
            ? new ServedLife(nonce, epoch) : null;
    }

    /// <summary>
    /// Keeps who serves a volume: the next life may begin before the metadata could be told of this one.
    /// </summary>
    /// <param name="volume">Its name.</param>
    /// <param name="life">Who.</param>
    public void KeepServer(string volume, ServedLife life)
    {
        try
        {
            Create();
            WholeFile.Write(ServerPath(volume),
                string.Create(CultureInfo.InvariantCulture, $"{life.Nonce} {life.Epoch}"));
        }
        catch (IOException)
        {
            // No room: the volume is served all the same. The next life may wait for a lease, and has to take
            // a device of this one for outdated.
        }
    }

    /// <summary>Nobody of this node serves a volume any more.</summary>
    /// <param name="volume">Its name.</param>
    public void ForgetServer(string volume)
    {
        if (Directory.Exists(_path))
        {
            File.Delete(ServerPath(volume));
        }
    }

    /// <summary>Something is started that uses a volume (<see cref="VolumeHook"/>).</summary>
    /// <param name="volume">Its name.</param>
    public void KeepStarted(string volume)
    {
        Create();
        WholeFile.Write(StartedPath(volume), "");
    }

    /// <summary>Whether something was started that uses a volume.</summary>
    /// <param name="volume">Its name.</param>
    public bool IsStarted(string volume) => File.Exists(StartedPath(volume));

    /// <summary>What was started has ended.</summary>
    /// <param name="volume">Its name.</param>
    public void ForgetStarted(string volume) => File.Delete(StartedPath(volume));

    /// <summary>Volumes that were served, or of which a device or users were left.</summary>
    public IReadOnlyList<string> Volumes() => Directory.Exists(_path)
        ? [.. s_left.SelectMany(kind => Directory.EnumerateFiles(_path, kind))
            .Select(Path.GetFileNameWithoutExtension).OfType<string>().Distinct(StringComparer.Ordinal)]
        : [];

    private string DevicePath(string volume) => Path.Combine(_path, $"{volume}.device");

    private string ServerPath(string volume) => Path.Combine(_path, $"{volume}.server");

    private string StartedPath(string volume) => Path.Combine(_path, $"{volume}.started");
}
