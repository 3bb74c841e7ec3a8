namespace Ublk.Node.Contracts;

/// <summary>Something that people may want to know; told once for as long as it is so.</summary>
/// <param name="Kind">Names the kind of it, kebab-case.</param>
/// <param name="Subject">The volume or node it is about.</param>
/// <param name="Text">What is so, and why.</param>
internal sealed record ControlNote(string Kind, string Subject, string Text);
