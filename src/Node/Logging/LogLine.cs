namespace Ublk.Node.Logging;

/// <summary>A record that is ready to be written.</summary>
/// <param name="Text">What standard error gets, with its line end.</param>
/// <param name="Entry">What the journal's socket gets instead; null if it is not used.</param>
/// <param name="IsTrouble">Whether it is a warning, or worse.</param>
internal sealed record LogLine(byte[] Text, byte[]? Entry, bool IsTrouble)
{
    public int Bytes => Text.Length + (Entry?.Length ?? 0);
}
