using System.ComponentModel;
using System.Diagnostics;
using System.Globalization;
using Ublk.Common;
using Ublk.Frontend.Ublk;
using Ublk.Uring.Native;

namespace Ublk.Node.Volumes.Devices;

/// <summary>
/// Starts a ublk device, and waits until the kernel has read its partitions. A child process does the
/// waiting: if the daemon dies meanwhile, the process that waits cannot end, and keeps all that it has open.
/// </summary>
internal static class UblkStart
{
    /// <summary>The child's first argument. The device's number and the server's process ID follow.</summary>
    public const string Verb = "start-ublk-device";

    /// <summary>Returns 0, or a negative error number.</summary>
    public static async Task<int> RunAsync(IUblkDriver driver, int number, TimeProvider time)
    {
        // Before Linux 7.0, the command itself waits for the partitions.
        if (!UblkSupport.Require(driver).HasFlag(UblkFeatures.NoAutoPartitionScan))
        {
            return -await ExitCodeOfAsync(
                OwnProgram.StartOf([Verb, $"{number}", $"{Environment.ProcessId}"]), time);
        }

        int result = await Task.Run(() => driver.Start(number, Environment.ProcessId));
        if (result >= 0)
        {
            // The scan holds up each open of the disk. The device is usable even if this read fails.
            _ = await ExitCodeOfAsync(
                ChildProcess.Piped("head", "-c", "1", KernelUblkDriver.BlockPath(number)), time);
        }

        return result;
    }

    /// <summary>The child's part. Its exit code is the error number.</summary>
    public static int RunInChild(string number, string server)
    {
        using var driver = KernelUblkDriver.Open(TimeProvider.System);
        int device = int.Parse(number, CultureInfo.InvariantCulture);
        int daemon = int.Parse(server, CultureInfo.InvariantCulture);

        // The driver would accept a dead daemon's ID, and give the reads of the partitions to its freed
        // commands. So nothing slow may lie between this check and the command.
        return IsLivingParent(daemon) ? -driver.Start(device, daemon) : Errno.ESRCH;
    }

    // A dying process loses its fetches long before its children. Source: proc_pid_stat(5).
    private static bool IsLivingParent(int daemon)
    {
        const int ParentField = 4, FlagsField = 9, PendingSignalsField = 31;
        const ulong IsExitingOrSignalled = 0x4 | 0x400, Kill = 1 << 8;
        try
        {
            string own = File.ReadAllText("/proc/self/stat");
            string parent = File.ReadAllText($"/proc/{daemon}/stat");
            return FieldOf(own, ParentField) == (ulong)daemon &&
                (FieldOf(parent, FlagsField) & IsExitingOrSignalled) == 0 &&
                (FieldOf(parent, PendingSignalsField) & Kill) == 0;
        }
        catch (IOException)
        {
            return false;
        }

        // The second field is the program's name in parentheses, and may have spaces.
        static ulong FieldOf(string stat, int number) => ulong.Parse(
            stat[(stat.LastIndexOf(')') + 2)..].Split(' ')[number - 3], CultureInfo.InvariantCulture);
    }

    private static async Task<int> ExitCodeOfAsync(ProcessStartInfo child, TimeProvider time)
    {
        try
        {
            ChildResult result = await child.WithEnvironment()
                .RunAsync(default, keep: 0, KernelUblkDriver.LongLimit, time, CancellationToken.None);
            return result.ExitCode ?? Errno.ETIME;
        }
        catch (Win32Exception failure)
        {
            return failure.NativeErrorCode;
        }
    }
}
