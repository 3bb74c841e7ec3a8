using Ublk.Frontend.Ublk;
using Ublk.Node.Hosting;
using Ublk.Uring;
using Ublk.Uring.Abi;
using Ublk.Uring.Native;
using static Ublk.Node.Hosting.CheckReport;

namespace Ublk.Cli.Doctor;

/// <summary>
/// Checks this host by trying operations and querying the kernel, not by comparing version numbers.
/// </summary>
internal static class HostChecks
{
    /// <summary>Name of the check that sends data through io_uring.</summary>
    public const string Connections = "connections";

    /// <summary>Name of the check that creates a ublk device.</summary>
    public const string Device = "ublk device";

    /// <summary>Name of the check that a device reads without a copy.</summary>
    public const string ZeroCopy = "zero-copy reads";

    /// <summary>Name of the check that the driver can resize a device.</summary>
    public const string Resize = "resize while in use";

    /// <summary>Name of the check that the driver can quiesce a device.</summary>
    public const string Quiesce = "quiet upgrade of the server";

    /// <summary>Name of the check that the driver notices every user of a device.</summary>
    public const string SafeStop = "stop that refuses while in use";

    private const string NewerKernel = "use Linux 6.1 or later; ublk devices need 6.5";

    /// <summary>Runs every check; leaves nothing on the host.</summary>
    public static async Task<IReadOnlyList<CheckReport>> RunAsync(TimeProvider time)
    {
        var checks = new List<CheckReport> { Kernel(), User() };
        if (CheckRing(checks))
        {
            checks.Add(await ConnectionProbe.RunAsync(time) is { } problem
                ? new(Connections, Failed, $"a test connection through io_uring failed: {problem}",
                    $"{NewerKernel}. On such a kernel, check 'ulimit -l' and the container's profile")
                : new(Connections, Ok, "a test connection through io_uring carried data", null));
            await CheckUblkAsync(checks, time);
        }

        return [.. checks, LockedMemory(), IoFlusher(), OomScore()];
    }

    private static CheckReport Kernel() => new("kernel", Ok, Read("/proc/sys/kernel/osrelease"), null);

    private static CheckReport User() => ProcessSetup.IsRoot
        ? new("user", Ok, "root", null)
        : new("user", Failed, "not root",
            "run as root for ublk devices: those of ordinary users cannot use user copy or registered " +
            "buffers, and cannot be taken over after a crash");

    private static bool CheckRing(List<CheckReport> checks)
    {
        try
        {
            using Ring ring = Ring.Create(new RingOptions(8, 64));
            bool[] opcodes = ring.ProbeOpcodes();
            RingOpcode[] needed =
            [
                RingOpcode.ReadFixed, RingOpcode.WriteFixed, RingOpcode.Fsync, RingOpcode.Fallocate,
            ];
            var missing = new List<RingOpcode>();
            foreach (RingOpcode opcode in needed)
            {
                if (!opcodes[(int)opcode])
                {
                    missing.Add(opcode);
                }
            }

            checks.Add(missing.Count == 0
                ? new("io_uring", Ok, $"works ({ring.SetupFlags})", null)
                : new("io_uring", Failed, $"lacks {string.Join(", ", missing)}", NewerKernel));
            return missing.Count == 0;
        }
        catch (SystemCallException exception)
        {
            string disabled = Read("/proc/sys/kernel/io_uring_disabled");
            string advice = (disabled, exception.Number) switch
            {
                ("1" or "2", _) => "io_uring is switched off: sysctl -w kernel.io_uring_disabled=0",
                (_, Errno.ENOSYS) =>
                    "use Linux 6.1 or later with CONFIG_IO_URING, and a container profile that allows it",
                _ => "a container profile (seccomp) may forbid io_uring_setup; allow it",
            };
            checks.Add(new("io_uring", Failed, exception.Message, advice));
            return false;
        }
    }

    private static async Task CheckUblkAsync(List<CheckReport> checks, TimeProvider time)
    {
        string check = "ublk driver";
        try
        {
            using KernelUblkDriver driver = KernelUblkDriver.Open(time);
            UblkFeatures features = UblkSupport.Require(driver);
            checks.Add(new(check, Ok, $"features 0x{(ulong)features:x}", null));
            Feature(checks, features, UblkFeatures.AutoBufferRegistration, ZeroCopy,
                "Linux 6.16 or later reads without a copy");
            Feature(checks, features, UblkFeatures.UserRecoveryReissue, "take-over after a crash",
                "Linux 6.1 or later has it");
            Feature(checks, features, UblkFeatures.UpdateSize, Resize,
                "Linux 6.16 or later has it");
            Feature(checks, features, UblkFeatures.Quiesce, Quiesce,
                "Linux 6.16 or later has it");
            Feature(checks, features, UblkFeatures.SafeStop, SafeStop,
                "before Linux 7.0 only mounts and exclusive opens are noticed");
            check = Device;
            UblkDataPath path = await DeviceProbe.RunAsync(driver, time);
            checks.Add(new(check, Ok, "a test device was created and removed", null));
            if (path != UblkDataPaths.Best(features))
            {
                checks[checks.FindIndex(one => one.Name == ZeroCopy)] = new(ZeroCopy, Warning,
                    "the driver offers them, but the test device got no registered buffers",
                    "a container profile (seccomp) may restrict io_uring_register; allow it");
            }
        }
        catch (SystemCallException exception)
        {
            checks.Add(new(check, Failed, exception.Message, "ublk devices need root and Linux 6.5"));
        }
        catch (UblkException exception)
        {
            checks.Add(new(check, Failed, exception.Message, exception.Error switch
            {
                UblkError.NoDriver => "modprobe ublk_drv; or use a kernel with CONFIG_BLK_DEV_UBLK",
                UblkError.NoPermission => "run as root, outside of a user namespace",
                _ => null,
            }));
        }
    }

    private static void Feature(
        List<CheckReport> checks, UblkFeatures features, UblkFeatures feature, string name, string advice)
    {
        bool has = features.HasFlag(feature);
        checks.Add(new(name, has ? Ok : Warning, has ? "yes" : "not on this kernel", has ? null : advice));
    }

    private static CheckReport LockedMemory()
    {
        const long Wanted = 64L << 20;
        using MemoryMapping probe = MemoryMapping.Allocate(Wanted);
        int result = probe.Lock();
        return result == 0
            ? new("locked memory", Ok, "64 MiB can be locked", null)
            : new("locked memory", Warning, $"64 MiB cannot be locked: {Errno.Describe(result)}",
                "raise the limit: LimitMEMLOCK=infinity in the unit, or 'ulimit -l unlimited'");
    }

    private static CheckReport IoFlusher()
    {
        bool can = ProcessSetup.IsIoFlusher || CanBeIoFlusher();
        return can
            ? new("write-back mark", Ok, "threads can be marked (PR_SET_IO_FLUSHER)", null)
            : new("write-back mark", Warning, "threads cannot be marked (PR_SET_IO_FLUSHER)",
                "CAP_SYS_RESOURCE is needed; without it memory pressure may stall I/O");
    }

    // On a thread of its own, because the mark stays with the thread.
    private static bool CanBeIoFlusher()
    {
        bool can = false;
        var thread = new Thread(() => can = ProcessSetup.SetIoFlusher() == 0);
        thread.Start();
        thread.Join();
        return can;
    }

    private static CheckReport OomScore()
    {
        string now = Read("/proc/self/oom_score_adj");
        return ProcessSetup.TrySetOomScore(-1000)
            ? new("out-of-memory protection", Ok, $"can be set (now {now})", null)
            : new("out-of-memory protection", Warning, $"cannot be set (now {now})",
                "CAP_SYS_RESOURCE is needed, or OOMScoreAdjust=-1000 in the unit");
    }

    private static string Read(string path)
    {
        try
        {
            return File.ReadAllText(path).Trim();
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return "unknown";
        }
    }
}
