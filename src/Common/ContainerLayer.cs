namespace Ublk.Common;

/// <summary>Keeps lasting data off the filesystems that end with a container or a boot.</summary>
public static class ContainerLayer
{
    // Also the daemon's setting 'volatile'.
    private const string VolatileVariable = "QUBLK_VOLATILE";

    // Our images set it. Nothing else tells a container that each upgrade replaces from one that is kept like
    // a host, and not every engine makes its layers with overlayfs.
    private const string Variable = "QUBLK_CONTAINER";

    /// <summary>Whether this process runs in a container of one of our images.</summary>
    public static bool IsPresent => Environment.GetEnvironmentVariable(Variable) == "1";

    /// <summary>Refuses a path that would be lost with this container, or at a reboot.</summary>
    /// <param name="path">It need not exist yet.</param>
    /// <param name="what">What it is for, such as "the repository".</param>
    /// <exception cref="CommandException">It would be lost.</exception>
    public static void RequireOutside(string path, string what)
    {
        // No tmpfs lasts: neither the /tmp that Podman gives a container, nor a part of the host's /run.
        MountInfo? mount = MountInfo.Of(MountInfo.NearestTo(path));
        if (IsPresent && mount is ({ Target: "/" } or { IsInMemory: true }))
        {
            throw new CommandException(ExitCode.Usage,
                $"{what} {path} is on this container's own filesystem or in memory, and would be lost when " +
                "the container is replaced or the host restarts. Use a directory on a disk of the host: " +
                "mount it with --volume, or list it in the Helm chart's value daemon.disks");
        }

        if (mount is { IsInMemory: true } && Environment.GetEnvironmentVariable(VolatileVariable) != "on")
        {
            throw new CommandException(ExitCode.Usage,
                $"{what} {path} is in memory, and would be lost at a reboot",
                $"choose a place on a disk; for a trial, set {VolatileVariable}=on, also for the daemon");
        }
    }
}
