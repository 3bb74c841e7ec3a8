namespace Ublk.Tests.Fuzz;

/// <summary>A parser, and what must hold whatever bytes it is given.</summary>
internal interface IFuzzTarget
{
    /// <summary>Runs the parser on an input.</summary>
    /// <param name="input">Any bytes.</param>
    /// <exception cref="FuzzFailure">An invariant is violated. Other exceptions are bugs too.</exception>
    void Run(byte[] input);

    /// <summary>Inputs to begin with: small, and each of another kind.</summary>
    IEnumerable<(string Name, byte[] Bytes)> Seeds();
}

/// <summary>An invariant is violated.</summary>
/// <param name="message">Describes the violation.</param>
internal sealed class FuzzFailure(string message) : Exception(message)
{
    public static void Unless(bool holds, string what)
    {
        if (!holds)
        {
            throw new FuzzFailure(what);
        }
    }

    /// <summary>Checks this thread's allocations against a limit.</summary>
    /// <param name="before">Bytes that this thread had allocated before.</param>
    /// <param name="limitBytes">The most that it may have allocated since.</param>
    public static void UnlessAllocated(long before, long limitBytes)
    {
        long allocated = GC.GetAllocatedBytesForCurrentThread() - before;
        Unless(allocated <= limitBytes, $"{allocated} bytes allocated, {limitBytes} at most");
    }
}
