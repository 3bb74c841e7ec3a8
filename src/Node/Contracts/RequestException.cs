namespace Ublk.Node.Contracts;

/// <summary>A request that cannot be read as HTTP has it.</summary>
/// <param name="status">Status code of HTTP.</param>
/// <param name="message">What is wrong.</param>
internal sealed class RequestException(int status, string message) : Exception(message)
{
    public int Status { get; } = status;
}
