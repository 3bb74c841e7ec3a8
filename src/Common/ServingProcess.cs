using System.Runtime;
using System.Runtime.InteropServices;
using System.Threading.Channels;
using Ublk.Uring;

namespace Ublk.Common;

/// <summary>Setup for every process that serves block devices or volumes.</summary>
internal static class ServingProcess
{
    private const int OomScore = -1000;

    /// <summary>
    /// Protects the process from paging and the OOM killer, either of which could deadlock write-back to its
    /// devices. Also selects short GC pauses, keeps freed memory from staying locked, and keeps data and
    /// keys out of core dumps.
    /// </summary>
    /// <returns>Whether all protections are in place.</returns>
    public static bool Protect()
    {
        GCSettings.LatencyMode = GCLatencyMode.SustainedLowLatency;
        ProcessSetup.ReleaseLargeBlocks();
        ProcessSetup.KeepMemoryOutOfDumps();
        bool isProtected = ProcessSetup.TrySetOomScore(OomScore);
        int locked = ProcessSetup.LockMemory();
        return isProtected && locked >= 0 && ProcessSetup.IsIoFlusher;
    }
}

/// <summary>Queues signals for handling one at a time, instead of letting them end the process.</summary>
internal sealed class SignalInbox : IDisposable
{
    private const int MaxWaiting = 4;

    private readonly Channel<PosixSignal> _signals = Channel.CreateBounded<PosixSignal>(MaxWaiting);
    private readonly PosixSignalRegistration[] _registrations;

    /// <summary>Catches signals from now on.</summary>
    /// <param name="signals">The signals to catch.</param>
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

    /// <summary>Restores the default signal handling.</summary>
    public void Dispose() => Array.ForEach(_registrations, registration => registration.Dispose());
}
