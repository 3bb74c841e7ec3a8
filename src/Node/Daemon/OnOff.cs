namespace Ublk.Node.Daemon;

/// <summary>The value of a setting that is a switch.</summary>
internal enum OnOff
{
    On,
    Off,
}
