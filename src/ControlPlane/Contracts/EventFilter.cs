using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>The events that an operator wants to see.</summary>
/// <param name="Least">The least severity.</param>
/// <param name="Volume">The volume that they are about; null for any subject.</param>
internal sealed record EventFilter(EventSeverity Least, string? Volume)
{
    public bool Passes(string kind, string subject, string text) =>
        EventKinds.Named(kind).Reaches(Least) &&
        (Volume is null || IsAbout(Volume, EventKinds.Named(kind), subject, text));

    private static bool IsAbout(string volume, EventKind kind, string subject, string text) =>
        kind == EventKinds.Request || kind == EventKinds.RequestFailed
            ? ReleasedTexts.IsRequestAbout(volume, subject, text) : subject == volume && !kind.IsAboutNode;
}
