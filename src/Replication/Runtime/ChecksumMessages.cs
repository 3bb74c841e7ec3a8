using Ublk.Wire.Messages;
using Ublk.Wire.Sessions;

namespace Ublk.Replication.Runtime;

/// <summary>The messages that release 0.5 does not know. None has a reply, so they can be left out.</summary>
internal static class ChecksumMessages
{
    public static bool Understands(this Session session, MessageKind kind) =>
        kind is not (MessageKind.Unverified or MessageKind.Agreed or MessageKind.Damaged) ||
        (session.Features & (ulong)SessionFeatures.Checksums) != 0;
}
