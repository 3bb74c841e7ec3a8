using System.Diagnostics;
using System.Threading.Channels;

namespace Ublk.Testing.Network;

/// <summary>The faults of a link in one direction.</summary>
/// <param name="Delay">Delay of each frame; the order is preserved.</param>
/// <param name="LostPermille">Lost frames per thousand, 0 to 1000.</param>
public readonly record struct LineFaults(TimeSpan Delay, int LostPermille)
{
    /// <summary>None.</summary>
    public static LineFaults None => default;

    /// <summary>Nothing arrives.</summary>
    public static LineFaults Dead => new(TimeSpan.Zero, LostPermille: 1000);
}

/// <summary>
/// A link between two interfaces of a namespace that delays and drops frames, like a bad network. It also
/// works on kernels without netem.
/// </summary>
public sealed class BadLine : IDisposable
{
    private readonly TapDevice _one;
    private readonly TapDevice _other;
    private long _carriedBytes;

    /// <summary>Begins to carry frames.</summary>
    /// <param name="one">One end; owned from now on.</param>
    /// <param name="other">The other one; owned from now on.</param>
    /// <param name="there">What happens on the way to the other one.</param>
    /// <param name="back">What happens on the way back.</param>
    /// <param name="seed">Says which frames are lost.</param>
    public BadLine(TapDevice one, TapDevice other, LineFaults there, LineFaults back, int seed)
    {
        (_one, _other) = (one, other);
        Begin(one, other, there, new Random(seed));
        Begin(other, one, back, new Random(~seed));
    }

    /// <summary>The length of all frames that have entered it, in both directions.</summary>
    public long CarriedBytes => Volatile.Read(ref _carriedBytes);

    /// <summary>Stops forwarding, and removes both interfaces.</summary>
    public void Dispose()
    {
        _one.Dispose();
        _other.Dispose();
    }

    private void Begin(TapDevice from, TapDevice to, LineFaults faults, Random random)
    {
        var underWay = Channel.CreateUnbounded<(long Since, byte[] Frame)>();
        new Thread(() => Take(from, underWay.Writer, faults, random)) { IsBackground = true }.Start();
        _ = DeliverAsync(underWay.Reader, to, faults.Delay);
    }

    private void Take(
        TapDevice from, ChannelWriter<(long Since, byte[] Frame)> underWay, LineFaults faults, Random random)
    {
        byte[] frame = new byte[TapDevice.MaxFrameBytes];
        while (from.Read(frame) is var length and > 0)
        {
            _ = Interlocked.Add(ref _carriedBytes, length);
            if (random.Next(1000) >= faults.LostPermille)
            {
                _ = underWay.TryWrite((Stopwatch.GetTimestamp(), frame[..length]));
            }
        }

        underWay.Complete();
    }

    private static async Task DeliverAsync(
        ChannelReader<(long Since, byte[] Frame)> underWay, TapDevice to, TimeSpan delay)
    {
        await foreach ((long since, byte[] frame) in underWay.ReadAllAsync())
        {
            TimeSpan left = delay - Stopwatch.GetElapsedTime(since);
            if (left > TimeSpan.Zero)
            {
                await Task.Delay(left);
            }

            to.Write(frame);
        }
    }
}
