using System.Text;

namespace Ublk.Testing;

/// <summary>Programs that tests write for the shell.</summary>
public static class ShellScript
{
    /// <summary>Writes an executable file, and returns its path.</summary>
    /// <param name="body">All but the line that names the shell.</param>
    public static string Write(string path, string body)
    {
        // By another process: a fork of this one could hold the file open for writing (ETXTBSY).
        Outcome written = new TestProcess("/bin/sh", "-c", "cat >\"$0\" && chmod 755 \"$0\"", path)
        {
            Input = Encoding.UTF8.GetBytes($"#!/bin/sh\n{body}\n"),
        }.Run();
        return written.Code == 0 ? path : throw new IOException(written.Text);
    }
}
