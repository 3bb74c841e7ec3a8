using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Ublk.Uring.Native;

/// <summary>
/// Handles SIGBUS in the mappings that it was given: it maps zeros over the whole mapping, and the access is
/// repeated. Any other SIGBUS ends the process, as without it. Sources: sigaction(2) and mmap(2).
/// </summary>
internal static unsafe class BusErrorGuard
{
    // A guest has 2 to 10 mappings, or one for each of its memory modules.
    private const int MaxRanges = 1 << 14;

    private const int BusError = 7, WithInfo = 4, AddressOffset = 16, ActionWords = 19;

    // No initializers: the handler must not run into a type's constructor.
    private static Range* s_ranges;
    private static delegate*<nint, nint, int, int, int, long, nint> s_map;
    private static delegate*<int, nint, nint> s_signal;

    /// <summary>Guards a mapping until <see cref="Remove"/>. Any thread.</summary>
    /// <exception cref="SystemCallException">Too many are guarded.</exception>
    public static Range* Add(MemoryMapping mapping)
    {
        lock (Gate.Lock)
        {
            if (s_ranges is null)
            {
                Install();
            }

            for (Range* range = s_ranges; range < s_ranges + MaxRanges; range++)
            {
                if (Volatile.Read(ref range->Start) == 0)
                {
                    (range->Length, range->IsLost) = ((nint)mapping.LengthBytes, false);
                    Volatile.Write(ref range->Start, (nint)mapping.Pointer);
                    return range;
                }
            }
        }

        throw new SystemCallException($"map more than {MaxRanges} files of other processes", -Errno.ENOMEM);
    }

    public static void Remove(Range* range) => Volatile.Write(ref range->Start, 0);

    private static void Install()
    {
        nint libc = NativeLibrary.GetMainProgramHandle();
        s_map = (delegate*<nint, nint, int, int, int, long, nint>)NativeLibrary.GetExport(libc, "mmap");
        s_signal = (delegate*<int, nint, nint>)NativeLibrary.GetExport(libc, "signal");
        s_ranges = (Range*)NativeMemory.AllocZeroed(MaxRanges, (nuint)sizeof(Range));

        // The first call compiles it, in a build that is not native.
        delegate*<int, byte*, void> handler = &OnSignal;
        handler(0, null);

        // struct sigaction: the handler, a mask that blocks all signals, and the flags.
        Span<long> action = stackalloc long[ActionWords];
        action.Fill(-1);
        (action[0], action[^2], action[^1]) = ((long)handler, WithInfo, 0);
        _ = Libc.Check("sigaction", Libc.SetSignalAction(BusError, action, 0));
    }

    // The runtime refuses a call from native code on a thread that is running managed code, as this one is.
    // So the kernel calls the method directly, and the method calls libc directly: with integers alone, the
    // managed calling convention is the native one. It must not touch an object, or call a managed method.
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private static void OnSignal(int signal, byte* info)
    {
        if (signal != BusError)
        {
            return;
        }

        const int Private = Libc.MapPrivate | Libc.MapAnonymous | Libc.MapFixed | Libc.MapNoReserve;
        nint address = *(nint*)(info + AddressOffset);
        for (Range* range = s_ranges; range < s_ranges + MaxRanges; range++)
        {
            nint start = range->Start, length = range->Length;
            if (start != 0 && address >= start && address - start < length &&
                s_map(start, length, Libc.ProtectRead | Libc.ProtectWrite, Private, -1, 0) == start)
            {
                range->IsLost = true;
                return;
            }
        }

        _ = s_signal(BusError, 0);
    }

    /// <summary>A guarded mapping; its start is 0 while the entry is free.</summary>
    [StructLayout(LayoutKind.Sequential)]
    internal struct Range
    {
        public nint Start;
        public nint Length;
        public bool IsLost;
    }

    private static class Gate
    {
        public static readonly Lock Lock = new();
    }
}
