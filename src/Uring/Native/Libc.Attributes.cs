using System.Runtime.InteropServices;

namespace Ublk.Uring.Native;

/// <content>Extended attributes of files, xattr(7).</content>
internal static unsafe partial class Libc
{
    [LibraryImport("libc", EntryPoint = "fgetxattr", StringMarshalling = StringMarshalling.Utf8)]
    public static partial nint GetAttribute(int fd, string name, byte* value, nuint length);

    [LibraryImport("libc", EntryPoint = "fsetxattr", StringMarshalling = StringMarshalling.Utf8)]
    public static partial int SetAttribute(int fd, string name, byte* value, nuint length, int flags);
}
