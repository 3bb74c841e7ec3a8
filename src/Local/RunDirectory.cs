using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Ublk.Common;
using Ublk.Frontend.Ublk;

namespace Ublk.Local;

/// <summary>
/// The run directory: one state file and one counter page per device. It is on a memory filesystem, as
/// devices do not outlive the boot either.
/// </summary>
internal sealed class RunDirectory
{
    private readonly string _path;

    public RunDirectory(string? root = null)
    {
        _path = Path.Combine(root ?? RunRoot.Path, "local");
        LiveDirectory = Path.Combine(root ?? RunRoot.Path, "live");
        GuestsDirectory = Path.Combine(root ?? RunRoot.Path, "guests");
        Devices = new DeviceRecords(root ?? RunRoot.Path);
    }

    public DeviceRecords Devices { get; }

    /// <summary>The directory of the replicas' live pages.</summary>
    public string LiveDirectory { get; }

    /// <summary>The directory of the <see cref="LocalGuests"/>.</summary>
    public string GuestsDirectory { get; }

    public string CounterPath(int deviceId) => Path.Combine(_path, $"{deviceId}.counters");

    /// <summary>The control socket of the process that serves a mirror.</summary>
    public string ControlPath(int deviceId) => Path.Combine(_path, $"{deviceId}.control");

    /// <summary>A counter page for a device that has no number yet.</summary>
    public string PendingCounterPath() =>
        Path.Combine(_path, $"pending-{ServerProcess.Own}.counters");

    /// <summary>The file in which a background server reports its startup to its parent.</summary>
    public string StartReportPath() => Path.Combine(_path, $"start-{ServerProcess.Own}.json");

    /// <summary>The file whose lock lets one 'local attach --if-not-exists' run at a time.</summary>
    public string StartLockPath => Path.Combine(_path, "start.lock");

    public void Create() => Directory.CreateDirectory(_path,
        UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);

    /// <summary>Writes the state so that a reader sees the old one or the new one, never a part.</summary>
    public void Write(LocalDeviceState state)
    {
        if (!IsCurrent(state.DeviceId))
        {
            RemoveLink(state.DeviceId);
        }

        WriteWhole(StatePath(state.DeviceId), state, LocalJson.Default.LocalDeviceState);
        DeviceRecords.Bind(StatePath(state.DeviceId), state.DeviceId);
        if (state.Options.Link is { } link)
        {
            DeviceLink.Make(link, KernelUblkDriver.BlockPath(state.DeviceId));
        }
    }

    /// <summary>The state of a device; null if there is none, or only an earlier device's.</summary>
    /// <exception cref="CommandException">The file is damaged.</exception>
    public LocalDeviceState? Read(int deviceId) => IsCurrent(deviceId) ? ReadFile(deviceId) : null;

    /// <summary>Writes the status of a mirror's replicas.</summary>
    public void WriteReplicas(int deviceId, List<ReplicaLine> replicas) =>
        WriteWhole(ReplicasPath(deviceId), replicas, LocalJson.Default.ListReplicaLine);

    /// <summary>The last reported status of a mirror's replicas; null if there is none.</summary>
    public List<ReplicaLine>? ReadReplicas(int deviceId) =>
        ReadIfThere(ReplicasPath(deviceId), LocalJson.Default.ListReplicaLine);

    /// <summary>Writes what a scrub has found.</summary>
    public void WriteScrub(int deviceId, ScrubLine scrub) =>
        WriteWhole(ScrubPath(deviceId), scrub, LocalJson.Default.ScrubLine);

    /// <summary>What the last scrub of a mirror has found; null before any.</summary>
    public ScrubLine? ReadScrub(int deviceId) =>
        ReadIfThere(ScrubPath(deviceId), LocalJson.Default.ScrubLine);

    /// <summary>All readable states.</summary>
    public List<LocalDeviceState> ReadAll()
    {
        var states = new List<LocalDeviceState>();
        if (!Directory.Exists(_path))
        {
            return states;
        }

        foreach (string path in Directory.EnumerateFiles(_path, "*.json"))
        {
            if (int.TryParse(Path.GetFileNameWithoutExtension(path), out int id) &&
                Read(id) is { } state)
            {
                states.Add(state);
            }
        }

        return states;
    }

    /// <summary>Removes this process's files only; another device may have reused the number.</summary>
    public void RemoveOwn(int deviceId)
    {
        if (!File.Exists(StatePath(deviceId)) || ReadFile(deviceId)?.Server == ServerProcess.Own)
        {
            Remove(deviceId);
        }
    }

    public void Remove(int deviceId)
    {
        // A host that has only had a cluster's devices, or those of other programs.
        if (!Directory.Exists(_path))
        {
            return;
        }

        RemoveLink(deviceId);
        DeviceRecords.Delete(StatePath(deviceId));
        File.Delete(CounterPath(deviceId));
        File.Delete(ReplicasPath(deviceId));
        File.Delete(ScrubPath(deviceId));
        File.Delete(ControlPath(deviceId));
    }

    private bool IsCurrent(int deviceId) => Devices.IsCurrent(StatePath(deviceId), deviceId);

    private void RemoveLink(int deviceId)
    {
        if (ReadIfSound(deviceId)?.Options.Link is { } link)
        {
            DeviceLink.Remove(link, KernelUblkDriver.BlockPath(deviceId));
        }
    }

    private LocalDeviceState? ReadFile(int deviceId)
    {
        string path = StatePath(deviceId);
        if (!File.Exists(path))
        {
            return null;
        }

        try
        {
            // The server may be removing the file right now, because the device has stopped.
            return ReadIfThere(path, LocalJson.Default.LocalDeviceState);
        }
        catch (JsonException exception)
        {
            throw new CommandException(ExitCode.Failure,
                $"{path} is damaged ({exception.Message})",
                $"name the image: qublk local recover {deviceId} --image PATH");
        }
    }

    private LocalDeviceState? ReadIfSound(int deviceId)
    {
        try
        {
            return ReadFile(deviceId);
        }
        catch (CommandException)
        {
            return null;
        }
    }

    private static void WriteWhole<T>(string path, T content, JsonTypeInfo<T> type) =>
        WholeFile.Write(path, JsonSerializer.Serialize(content, type));

    private static T? ReadIfThere<T>(string path, JsonTypeInfo<T> type) where T : class
    {
        try
        {
            return JsonSerializer.Deserialize(File.ReadAllText(path), type);
        }
        catch (FileNotFoundException)
        {
            return null;
        }
    }

    private string ScrubPath(int deviceId) => Path.Combine(_path, $"{deviceId}.scrub");

    private string ReplicasPath(int deviceId) => Path.Combine(_path, $"{deviceId}.replicas");

    private string StatePath(int deviceId) => Devices.OfLocal(deviceId);
}
