using System.Net.Sockets;

namespace Ublk.Wire.Transport;

/// <summary>Keeps a listener accepting while the system refuses, as for lack of descriptors.</summary>
public static class AcceptLoop
{
    // The connection stays in the backlog, so without a pause the loop would spin.
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(100);

    /// <summary>Waits for the next connection, and reports the first of the failures before it.</summary>
    /// <param name="name">The listener, as it follows "the" in a sentence.</param>
    /// <param name="accept">Accepts one connection.</param>
    public static async Task<T> NextAsync<T>(
        string name, Func<CancellationToken, ValueTask<T>> accept, TimeProvider time,
        CancellationToken ending = default)
    {
        bool isReported = false;
        while (true)
        {
            try
            {
                return await accept(ending).ConfigureAwait(false);
            }
            catch (Exception failure) when (failure is SocketException or IOException)
            {
                ending.ThrowIfCancellationRequested();
                if (!isReported)
                {
                    isReported = true;
                    Background.Report(
                        $"the {name} cannot accept a connection, and keeps trying: {failure.Message}", null);
                }
            }

            await Task.Delay(s_pause, time, ending).ConfigureAwait(false);
        }
    }
}
