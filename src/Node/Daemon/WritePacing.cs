namespace Ublk.Node.Daemon;

/// <summary>Whether bulk writes yield to commits.</summary>
internal enum WritePacing
{
    On,
    Off,
}
