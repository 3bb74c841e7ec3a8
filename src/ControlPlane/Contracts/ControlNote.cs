namespace Ublk.ControlPlane.Contracts;

/// <summary>A notice for operators; reported once for as long as its condition lasts.</summary>
/// <param name="Subject">The volume or node it is about.</param>
/// <param name="Text">The condition and its cause.</param>
internal sealed record ControlNote(EventKind Kind, string Subject, string Text);
