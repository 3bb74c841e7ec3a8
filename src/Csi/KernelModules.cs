using System.Globalization;
using Grpc.Core;
using Microsoft.Extensions.Logging;

namespace Ublk.Csi;

/// <summary>Prepares the host's drivers for block devices.</summary>
internal static class KernelModules
{
    private const string LimitFile = "/sys/module/ublk_drv/parameters/ublks_max";

    // The kernel's default of 64 is less than the 110 pods that a node may have.
    private const int WantedDevices = 1024;

    // Later kernels count only the devices of unprivileged users.
    private static bool LimitsDevices => Environment.OSVersion.Version < new Version(6, 15);

    /// <summary>Loads both, because only the daemon can tell whether ublk is new enough.</summary>
    public static async Task LoadAsync(SystemPrograms programs, ILogger log)
    {
        string[] ublk = LimitsDevices ? ["ublk_drv", $"ublks_max={WantedDevices}"] : ["ublk_drv"];
        foreach (string[] module in (string[][])[ublk, ["nbd", "nbds_max=0"]])
        {
            try
            {
                await LoadAsync(programs, module);
            }
            catch (Exception failure) when (CsiErrors.StatusOf(failure) is { } status)
            {
                log.Said($"the module {module[0]} is not loaded: {status.Detail}");
            }
        }

        RaiseDeviceLimit(log);
    }

    /// <summary>The most ublk devices that this host can have; 0 if nothing limits them.</summary>
    public static int DeviceLimit() =>
        LimitsDevices && Path.Exists("/dev/ublk-control") && File.Exists(LimitFile)
            ? int.Parse(File.ReadAllText(LimitFile), CultureInfo.InvariantCulture) : 0;

    // For a module that the host has loaded. Only a pod in the host's network can write to /sys.
    private static void RaiseDeviceLimit(ILogger log)
    {
        try
        {
            if (DeviceLimit() is > 0 and < WantedDevices)
            {
                File.WriteAllText(LimitFile, $"{WantedDevices}");
            }
        }
        catch (Exception refused) when (refused is IOException or UnauthorizedAccessException)
        {
            log.Failed($"this host keeps its limit of {DeviceLimit()} ublk devices", refused.Message);
        }
    }

    private static async Task LoadAsync(SystemPrograms programs, string[] module)
    {
        try
        {
            await programs.RunAsync(["modprobe", .. module]);
        }
        catch (RpcException)
        {
            // Debian's kmod cannot unpack gzip. Neither of the two modules needs another one.
            string[] words =
                (await programs.TryAsync(["modprobe", "--show-depends", module[0]])).Output.Split();
            if (Array.Find(words, word => word.EndsWith(".ko.gz", StringComparison.Ordinal)) is not { } file)
            {
                throw;
            }

            string copy = Path.Join(Directory.CreateTempSubdirectory().FullName, $"{module[0]}.ko");
            File.Copy(file, $"{copy}.gz");
            await programs.RunAsync(["gzip", "--decompress", $"{copy}.gz"]);
            await programs.RunAsync(["insmod", copy, .. module[1..]]);
        }
    }
}
