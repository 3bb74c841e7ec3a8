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
    }

    /// <summary>Raises the limit of a module that the host has loaded, and returns it; 0 for none.</summary>
    public static int RaiseDeviceLimit()
    {
        if (!LimitsDevices || !Path.Exists("/dev/ublk-control") || !File.Exists(LimitFile))
        {
            return 0;
        }

        int limit = int.Parse(File.ReadAllText(LimitFile), CultureInfo.InvariantCulture);
        try
        {
            File.WriteAllText(LimitFile, $"{Math.Max(limit, WantedDevices)}");
            return Math.Max(limit, WantedDevices);
        }
        catch (Exception refused) when (refused is IOException or UnauthorizedAccessException)
        {
            // Older kernels take the limit only when the module is loaded.
            return limit;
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
