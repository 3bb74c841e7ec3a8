using System.Diagnostics;

namespace Ublk.Testing;

/// <summary>Programs that tests write for the shell.</summary>
public static class ShellScript
{
    // By another process: a fork of this one could hold the file open for writing (ETXTBSY).
    private const string Writer = """printf '#!/bin/sh\n%s\n' "$1" >"$0" && chmod 755 "$0" """;

    /// <summary>Writes an executable file, and returns its path.</summary>
    /// <param name="body">All but the line that names the shell.</param>
    public static string Write(string path, string body)
    {
        // TestProcess.Run would deadlock in the soak, whose scheduler runs one task at a time.
        using Process writer = Process.Start("/bin/sh", ["-c", Writer, path, body]);
        writer.WaitForExit();
        return writer.ExitCode == 0 ? path : throw new IOException($"{path} could not be written");
    }
}
