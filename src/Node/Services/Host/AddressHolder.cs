using System.Net.Sockets;
using System.Runtime.InteropServices;
using Ublk.Common;

namespace Ublk.Node.Services.Host;

/// <summary>
/// The program of a service's address unit. It has the capabilities that the daemon lacks, and outlasts it.
/// It gives the address no longer a lifetime than the daemon's lease has, so the kernel removes the address
/// even if both hang.
/// </summary>
internal static class AddressHolder
{
    /// <summary>The program's first argument. A list of addresses and their lease's file follow.</summary>
    public const string Verb = "hold-address";

    // A neighbour may miss one.
    private const int Announcements = 4;

    private static readonly TimeSpan s_renewPause = TimeSpan.FromMilliseconds(400);
    private static readonly TimeSpan s_waitPause = TimeSpan.FromMilliseconds(50);

    public static async Task<int> RunAsync(string list, string leaseFile)
    {
        using var signals = new SignalInbox(PosixSignal.SIGINT, PosixSignal.SIGTERM);
        var failed = new TaskCompletionSource();
        Task stop = Task.WhenAny(signals.NextAsync(), failed.Task);
        string[] texts = list.Split(',');
        int missing = texts.Length;
        await Task.WhenAll(texts.Select(async text =>
        {
            try
            {
                await HoldAsync(text, leaseFile, OnFirstHeld, stop, TimeProvider.System);
            }
            catch (Exception failure) when (failure is SocketException || ExitCodes.Of(failure) is not null)
            {
                Output.Note($"qublk: this host cannot hold the address {text}: {failure.Message}");
                _ = failed.TrySetResult();
            }
        }));
        return (int)(failed.Task.IsCompleted ? ExitCode.Failure : ExitCode.Success);

        void OnFirstHeld()
        {
            if (Interlocked.Decrement(ref missing) == 0)
            {
                new ServiceNotifier().Ready();
            }
        }
    }

    private static async Task HoldAsync(
        string text, string leaseFile, Action? onFirstHeld, Task stop, TimeProvider time)
    {
        FloatingAddress address = FloatingAddress.Find(text);
        (int renewals, bool wasTaken) = (0, false);
        try
        {
            while (!stop.IsCompleted)
            {
                // The times keep two hosts apart. This also finds a host that has restarted its daemon while
                // it was cut off, and an address that somebody has configured by hand.
                bool isLeased = ServiceFiles.LeaseIn(leaseFile) > TimeSpan.Zero;
                bool isTaken = isLeased && renewals == 0 && await IsTakenAsync(address, time);
                if (isTaken && !wasTaken)
                {
                    Output.Note($"another machine has the address {address.Address}; this host waits for it");
                }

                wasTaken = isTaken;
                TimeSpan lease = isLeased && !isTaken ? ServiceFiles.LeaseIn(leaseFile) : TimeSpan.Zero;
                if (lease.TotalSeconds >= 1)
                {
                    try
                    {
                        Renew(address, (uint)lease.TotalSeconds, ++renewals);
                        onFirstHeld?.Invoke();
                        onFirstHeld = null;
                    }
                    catch (IOException) when (onFirstHeld is null)
                    {
                        // A network manager sets the interface up anew. The daemon's check limits the wait.
                        (address, renewals) = (FloatingAddress.TryFind(text, out _) ?? address, 0);
                    }
                }
                else if (lease <= TimeSpan.Zero && renewals > 0)
                {
                    address.Remove();
                    renewals = 0;
                    Output.Note($"the lease of the address {address.Address} has ended");
                }

                await stop.WaitAtMostAsync(renewals == 0 && !isTaken ? s_waitPause : s_renewPause, time);
            }
        }
        finally
        {
            if (renewals > 0)
            {
                address.Remove();
            }
        }
    }

    private static async Task<bool> IsTakenAsync(FloatingAddress address, TimeProvider time)
    {
        using var neighbours = new Neighbours(address);
        return await neighbours.IsTakenAsync(time);
    }

    private static void Renew(FloatingAddress address, uint seconds, int renewals)
    {
        address.Keep(seconds);
        if (renewals <= Announcements)
        {
            using var neighbours = new Neighbours(address);
            neighbours.Announce();
        }
    }
}
