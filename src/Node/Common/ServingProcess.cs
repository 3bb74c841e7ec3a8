using System.Runtime;
using System.Runtime.InteropServices;
using System.Threading.Channels;
using Ublk.Uring;

namespace Ublk.Node.Common;

/// <summary>What every process needs that serves block devices or volumes.</summary>
internal static class ServingProcess
{
    private const int OomScore = -1000;

    /// <summary>
    /// Memory that is paged out, or a process that is killed to free memory, could make the write-back that
    /// needs us wait for itself; and pauses are to be short.
    /// </summary>
    /// <returns>Whether all of that could be had.</returns>
    public static bool Protect()
    {
        GCSettings.LatencyMode = GCLatencyMode.SustainedLowLatency;
        bool isProtected = ProcessSetup.TrySetOomScore(OomScore);
        int locked = ProcessSetup.LockMemory();
        return isProtected && locked >= 0 && ProcessSetup.IsIoFlusher;
    }
}

/// <summary>
/// Signals that do not end the process by themselves, but are answered one after the other.
/// </summary>
internal sealed class SignalInbox : IDisposable
{
    private const int MaxWaiting = 4;

    private readonly Channel<PosixSignal> _signals = Channel.CreateBounded<PosixSignal>(MaxWaiting);
    private readonly PosixSignalRegistration[] _registrations;

    /// <summary>Catches signals from now on.</summary>
    /// <param name="signals">Which.</param>
    public SignalInbox(params ReadOnlySpan<PosixSignal> signals)
    {
        _registrations = new PosixSignalRegistration[signals.Length];
        for (int i = 0; i < signals.Length; i++)
        {
            _registrations[i] = PosixSignalRegistration.Create(signals[i], context =>
            {
                context.Cancel = true;
                _signals.Writer.TryWrite(context.Signal);
            });
        }
    }

    /// <summary>The next signal.</summary>
    public Task<PosixSignal> NextAsync() => _signals.Reader.ReadAsync().AsTask();

    /// <summary>Signals do again what they usually do.</summary>
    public void Dispose() => Array.ForEach(_registrations, registration => registration.Dispose());
}
