namespace Ublk.Node.Volumes.Devices;

/// <summary>Why a device serves no more requests, although the daemon has not stopped it.</summary>
/// <param name="Reason">A sentence that names the device.</param>
/// <param name="IsRemoved">False if the device is still there, and waits for the next daemon.</param>
internal sealed record DeviceEnd(string Reason, bool IsRemoved)
{
    /// <summary>What gives the volume a working device again.</summary>
    public string AdviceFor(string volume) => IsRemoved
        ? $"detach the volume and attach it again: qublk volume detach {volume} --force"
        : "restart the daemon of its node, which then takes the device over";
}
