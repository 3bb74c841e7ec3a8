namespace Ublk.Replication.State;

/// <content>To tell the host of a hole is to show it zeros, so the rules of a read hold.</content>
public sealed partial class VolumeMachine
{
    /// <summary>Whether the host may be shown what the local image holds in a range right now.</summary>
    /// <param name="offsetBytes">Start.</param>
    /// <param name="lengthBytes">Length.</param>
    /// <param name="now">The clock, read after the look at the image.</param>
    public bool MayShowLocalImage(long offsetBytes, long lengthBytes, long now) =>
        Stage == VolumeStage.Serving && _reads.MayShowLocalImage(offsetBytes, lengthBytes, now);
}
