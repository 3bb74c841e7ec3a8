using System.Text;

namespace Ublk.Uring.Native;

/// <summary>Asks the kernel about the options of a type of filesystem, without mounting anything.</summary>
public static class FilesystemOptions
{
    // FSOPEN_CLOEXEC, FSCONFIG_SET_FLAG and FSCONFIG_SET_STRING. Source: linux/mount.h.
    private const uint CloseOnExec = 1, SetFlag = 0, SetString = 1;

    /// <summary>Whether a mount would refuse an option. False if the kernel does not say.</summary>
    /// <param name="type">Such as ext4.</param>
    /// <param name="option">KEY or KEY=VALUE.</param>
    public static unsafe bool IsRefused(string type, string option)
    {
        // mount(8) takes these itself, and does not pass them to the filesystem.
        string[] words = option.Split('=', 2);
        if (words[0] is "noexec" or "context" || words[0].EndsWith("atime", StringComparison.Ordinal))
        {
            return false;
        }

        byte[]? value = words is [_, var text] ? Terminated(text) : null;
        fixed (byte* typeAt = Terminated(type), keyAt = Terminated(words[0]), valueAt = value)
        {
            int context = Libc.OpenFilesystem(typeAt, CloseOnExec);
            if (context < 0)
            {
                return false;
            }

            uint command = value is null ? SetFlag : SetString;
            int result = Libc.ConfigureFilesystem(context, command, keyAt, valueAt);
            _ = Libc.Close(context);
            return result == -Errno.EINVAL;
        }
    }

    private static byte[] Terminated(string text) => Encoding.UTF8.GetBytes($"{text}\0");
}
