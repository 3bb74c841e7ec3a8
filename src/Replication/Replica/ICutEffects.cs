using Ublk.Replication.State;
using Ublk.Uring;

namespace Ublk.Replication.Replica;

/// <summary>
/// What one cut needs of its driver. Its side file takes the old bytes of grains that change. Nothing
/// completes from within the call.
/// </summary>
internal interface ICutEffects
{
    /// <summary>Writes a grain to the side file.</summary>
    /// <param name="bytes">The bytes, unchanged until the end.</param>
    /// <param name="ended">Gets 0, or −errno.</param>
    void WriteSide(long offsetBytes, in IoBuffer bytes, Action<int> ended);

    /// <summary>Reads a grain from the side file.</summary>
    /// <param name="buffer">Where the bytes go.</param>
    /// <param name="ended">Gets 0, or −errno.</param>
    void ReadSide(long offsetBytes, in IoBuffer buffer, Action<int> ended);

    /// <summary>Searches the image like <see cref="IReplicaEffects.FindHoles"/>.</summary>
    /// <param name="ended">Gets the regions that are holes.</param>
    void FindHoles(RegionRuns regions, Action<RegionRuns> ended);

    /// <summary>The cut has a new <see cref="Cut.Stage"/>. Must not call the replica.</summary>
    void OnStageChanged();
}
