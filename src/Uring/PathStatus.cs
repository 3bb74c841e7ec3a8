using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <summary>Inspects a path without opening it.</summary>
public static class PathStatus
{
    /// <summary>
    /// Whether the path is a unix socket. Connecting cannot show this: any other file refuses the connection
    /// just as a stale socket does.
    /// </summary>
    public static bool IsSocket(string path) =>
        Read(path, out FileStatus status) >= 0 &&
        (status.Mode & FileStatus.TypeMask) == FileStatus.TypeSocket;

    /// <summary>
    /// The device of the filesystem that a path lies on, as MAJOR:MINOR; null if it is missing.
    /// </summary>
    public static string? DeviceOf(string path) =>
        Read(path, out FileStatus status) >= 0 ? $"{status.DeviceMajor}:{status.DeviceMinor}" : null;

    /// <summary>When a file or its attributes last changed, in Unix nanoseconds; null if unknown.</summary>
    public static long? ChangeTimeOf(string path) => Read(path, out FileStatus status) >= 0
        ? (status.Change.Seconds * 1_000_000_000) + status.Change.Nanoseconds : null;

    /// <summary>The number of the mount that a path lies on, as in mountinfo; null if unknown.</summary>
    public static ulong? MountOf(string path) =>
        Read(path, FileFacts.DoNotSync, FileStatus.MaskMount, out FileStatus status) >= 0 &&
        (status.Mask & FileStatus.MaskMount) != 0 ? status.Mount : null;

    /// <summary>
    /// The block device at a path, as MAJOR:MINOR; null if it is something else. No file server is asked for
    /// the file's attributes, because it might hang.
    /// </summary>
    public static string? BlockDeviceAt(string path) =>
        Read(path, FileFacts.DoNotSync, FileStatus.MaskType, out FileStatus status) >= 0 &&
        (status.Mode & FileStatus.TypeMask) == FileStatus.TypeBlockDevice
            ? $"{status.DeviceMajorOfNode}:{status.DeviceMinorOfNode}" : null;

    /// <summary>Why the kernel would refuse to write to a path; null if it would not.</summary>
    public static string? WriteRefusalOf(string path)
    {
        const int WriteOk = 2;
        return Libc.Result(Libc.Access(path, WriteOk)) is < 0 and int error ? Errno.Describe(error) : null;
    }

    /// <summary>
    /// Whether the ext4 or XFS of a path has shut down after an error. Both then refuse to look for an
    /// attribute. On Linux 6.12 to 6.14, the options of an ext4 do not show that state.
    /// </summary>
    public static bool IsShutDown(string path) =>
        Libc.Result((int)Libc.GetAttributeAt(path, "user.qublk", 0, 0)) == -Errno.EIO;

    /// <summary>statx(2); 0 or −errno.</summary>
    internal static int Read(string path, out FileStatus status) =>
        Read(
            path, flags: 0,
            FileStatus.MaskBasic | FileStatus.MaskDirectAlign | FileStatus.MaskDirectReadAlign, out status);

    private static unsafe int Read(string path, int flags, uint mask, out FileStatus status)
    {
        status = default;
        fixed (FileStatus* answer = &status)
        fixed (byte* name = System.Text.Encoding.UTF8.GetBytes(path + '\0'))
        {
            return Libc.Result(Libc.Statx(Libc.CurrentDirectory, name, flags, mask, answer));
        }
    }
}
