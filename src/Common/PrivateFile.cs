using Ublk.Uring.Native;

namespace Ublk.Common;

/// <summary>Protects files of secrets that an editor or a copy has created with the usual mode.</summary>
internal static class PrivateFile
{
    private const UnixFileMode Others =
        UnixFileMode.OtherRead | UnixFileMode.OtherWrite | UnixFileMode.OtherExecute;

    /// <summary>
    /// Closes a file that was found to hold a secret to all but its owner and its group. A refusal instead
    /// would stop backups and daemons that work.
    /// </summary>
    public static void CloseToOthers(string path)
    {
        try
        {
            if (FileFacts.At(path) is { IsRegular: true } && File.GetUnixFileMode(path) is var mode &&
                (mode & Others) != UnixFileMode.None)
            {
                File.SetUnixFileMode(path, mode & ~Others);
            }
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // It is another user's, or is mounted read-only, as a container's secrets are.
        }
    }
}
