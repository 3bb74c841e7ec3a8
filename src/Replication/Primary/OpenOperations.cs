using Ublk.Replication.State;

namespace Ublk.Replication.Primary;

/// <summary>Operations that some replica of a copy may not have applied.</summary>
internal static class OpenOperations
{
    /// <summary>
    /// Whether source and targets of a copy have applied all that was ever written to its region. Then the
    /// source has all that its targets have, and nothing is on its way that a piece could meet.
    /// </summary>
    /// <param name="copy">The copy.</param>
    /// <param name="volume">What serves.</param>
    public static bool AreNoneOn(RegionCopy copy, VolumeMachine volume)
    {
        WriteWindow window = volume.Window;
        ulong applied = ulong.MaxValue;
        foreach (int place in copy.Targets.With(copy.Source))
        {
            applied = Math.Min(applied, volume.Replicas[place].Applied);
        }

        for (ulong sequence = Math.Max(window.Base, applied + 1); sequence < window.Next; sequence++)
        {
            ref WindowOperation operation = ref window[sequence];
            if (operation.OffsetBytes < copy.OffsetBytes + copy.LengthBytes &&
                copy.OffsetBytes < operation.OffsetBytes + operation.LengthBytes)
            {
                return false;
            }
        }

        return true;
    }
}
