using System.Globalization;
using Ublk.Common;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills.Faults;

/// <summary>
/// Keeps a killed daemon down although its service manager starts it again at once. The file holds the boot
/// ID and its own end time, so it expires even if nobody removes it.
/// </summary>
/// <param name="run">The node's run directory.</param>
internal sealed class HoldFile(string run)
{
    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(50);

    public string Path { get; } = System.IO.Path.Combine(run, "hold");

    /// <summary>Whether it is in force. One that is damaged, or longer than any drill's, is not.</summary>
    public bool Holds()
    {
        try
        {
            return File.Exists(Path) && File.ReadAllText(Path).Split(' ') is [string boot, string end] &&
                boot == BootClock.BootId &&
                long.TryParse(end, CultureInfo.InvariantCulture, out long endNs) &&
                endNs - BootClock.NowNs is > 0 and <= Scenario.LongestKillSeconds * DrillRules.Second;
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            return false;
        }
    }

    public void Write(long deadlineNs) => WholeFile.Write(Path, $"{BootClock.BootId} {deadlineNs}");

    /// <summary>Lets a starting daemon wait, before its first heartbeat.</summary>
    public async Task WaitAsync(TimeProvider time)
    {
        if (Holds())
        {
            Output.Note($"a drill keeps this daemon down for some seconds; to end that: rm {Path}");
        }

        await Polling.WhileAsync(Holds, s_look, time, CancellationToken.None);
    }
}
