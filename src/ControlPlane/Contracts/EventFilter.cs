namespace Ublk.ControlPlane.Contracts;

/// <summary>The events that an operator wants to see.</summary>
/// <param name="Least">The least severity.</param>
/// <param name="Volume">The volume that they are about; null for any subject.</param>
internal sealed record EventFilter(EventSeverity Least, string? Volume)
{
    public bool Passes(string kind, string subject, string text) =>
        EventKinds.Named(kind).Reaches(Least) &&
        (Volume is null || IsAboutVolume(EventKinds.Named(kind), subject, text));

    // The subject of a request is the name in its route, and the route that creates a volume has none.
    private bool IsAboutVolume(EventKind kind, string subject, string text) =>
        kind != EventKinds.Request && kind != EventKinds.RequestFailed
        ? subject == Volume && !kind.IsAboutNode
        : text.StartsWith($"POST /v1/volumes {{\"name\":\"{Volume}\"", StringComparison.Ordinal) ||
            (subject == Volume && text.Split(' ') is [_, string path, ..] &&
                path.StartsWith("/v1/volumes/", StringComparison.Ordinal));
}
