using System.Text.Json;
using Ublk.Common;

namespace Ublk.Local;

/// <summary>Prints local devices and exports, as text or as JSON.</summary>
internal static class LocalOutput
{
    public static void Devices(this Output output, List<DeviceReport> devices)
    {
        if (output.IsJson)
        {
            output.Text(JsonSerializer.Serialize(devices, LocalReportJson.Default.ListDeviceReport));
            return;
        }

        if (devices.Count == 0)
        {
            output.Say("no ublk devices");
            return;
        }

        output.Table(["ID", "DEVICE", "STATE", "SIZE", "PID", "SERVES"], devices.Select(device => new[]
        {
            device.Id.ToString(), device.Path, device.State, Sizes.Format(device.SizeBytes),
            device.Pid?.ToString() ?? "-",
            Served(device) ?? (device.IsOurs ? "unknown" : "not ours"),
        }));
    }

    /// <summary>Devices that came up: one line each, or a list in JSON.</summary>
    /// <param name="remark">Appended to each line of text output.</param>
    public static void Attached(this Output output, List<DeviceReport> devices, string remark)
    {
        if (output.IsJson)
        {
            output.Devices([.. devices.Select(device => device with { Changed = device.Changed ?? true })]);
            return;
        }

        foreach (DeviceReport device in devices)
        {
            output.Say($"{device.Path} serves {Served(device)} " +
                $"({Sizes.Format(device.SizeBytes)}, {device.DataPath})" +
                (device.Nbd is { } nbd ? $", also at {nbd}" : "") + $"; {remark}");
        }
    }

    /// <summary>What is exported now: one line each, or a list in JSON.</summary>
    public static void Exported(this Output output, List<ExportReport> exports)
    {
        if (output.IsJson)
        {
            output.Text(JsonSerializer.Serialize(exports, LocalReportJson.Default.ListExportReport));
            return;
        }

        foreach (ExportReport export in exports)
        {
            string access = export.IsReadOnly ? ", read-only" : "";
            output.Say($"{export.Uri} serves {export.Serves} " +
                $"({Sizes.Format(export.SizeBytes)}{access}); Ctrl-C ends");
        }
    }

    private static string? Served(DeviceReport device) => device.Replicas is { } replicas
        ? $"mirror of {string.Join(", ", replicas.Select(replica => replica.Image))}"
        : device.Image ?? device.Target;

    public static void Device(this Output output, DeviceReport device)
    {
        if (output.IsJson)
        {
            output.Text(JsonSerializer.Serialize(device, LocalReportJson.Default.DeviceReport));
            return;
        }

        void Row(string name, string value) => output.Say($"{name,-22} {value}");
        Row("device", device.Path);
        Row("state", device.State);
        Row("serves", Served(device) ?? "-");
        if (device.Nbd is { } nbd)
        {
            Row("nbd", nbd);
        }

        Row("size", $"{Sizes.Format(device.SizeBytes)} ({device.SizeBytes} bytes)");
        Row("block", $"{device.BlockBytes} bytes");
        Row("queues", $"{device.Queues} of depth {device.Depth}");
        if (device.RequestsByLoop is { Count: > 1 } loops)
        {
            Row("loops", $"{loops.Count}, with {string.Join(", ", loops)} reads and writes");
        }

        Row("server", device.Pid?.ToString() ?? "none");
        Row("data path", device.DataPath);
        Row("cache", device.HasVolatileCache ? "volatile, flush and FUA" : "none");
        Row("access", device.IsReadOnly ? "read-only" : "read and write");
        Row("flags", string.Join(' ', device.Flags));
        if (device.Replicas is [{ HasChecksums: true }, ..])
        {
            Row("checksums", "of every 4 KiB of each replica, verified on every read");
        }

        foreach (ReplicaLine replica in device.Replicas ?? [])
        {
            Row("replica", $"{replica.Image}: {MirrorStageConverter.WordFor(replica.Stage)}" +
                (replica.MissingRegions > 0 ? $", {replica.MissingRegions} regions missing" : "") +
                (replica.Problem is null ? "" : $" ({replica.Problem})"));
            if (replica.Damage is { } damage)
            {
                Row("damage", $"{replica.Image}: {damage}");
            }
        }

        if (device.Scrub is { } scrub)
        {
            Row("scrub", Describe(scrub));
            foreach (string difference in scrub.Differences)
            {
                Row("difference", difference);
            }
        }

        if (device.Counters is { } counters)
        {
            foreach ((string name, long value) in counters)
            {
                Row(name, value.ToString());
            }
        }
    }

    private static string Describe(ScrubLine scrub) =>
        $"{scrub.EndedAt:u}: {scrub.RegionsCompared} regions compared, {scrub.RegionsNotCompared} skipped, " +
        $"{scrub.BlocksRepaired} blocks repaired, {scrub.BlocksNotRepaired} unrepaired" +
        (scrub.IsBrokenOff ? ", interrupted" : "");
}
