using System.Security.Cryptography;
using Ublk.Common;

namespace Ublk.Local;

/// <summary>Tells serving processes apart.</summary>
internal static class ServerProcess
{
    /// <summary>Identifies this process in the run directory; PIDs can repeat across containers.</summary>
    public static string Own { get; } = RandomNumberGenerator.GetHexString(16);

    /// <summary>Whether a process is running; false for a zombie or dead one.</summary>
    public static bool IsAlive(int pid) => HostProcess.Of(pid)?.Runs() == true;
}
