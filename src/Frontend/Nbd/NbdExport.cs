using System.Text;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Nbd;

/// <summary>A target as NBD clients see it, under a name. Used on the target's loop.</summary>
public sealed class NbdExport
{
    /// <summary>Longest name and longest description in bytes of UTF-8.</summary>
    public const int MaxTextBytes = 255;

    private const int MinPreferredBytes = 4096;

    private readonly byte[] _name;
    private readonly byte[] _description;

    /// <summary>Creates an export.</summary>
    /// <param name="name">Its name; clients may ask for the first export by an empty name, too.</param>
    /// <param name="description">A human-readable line; may be empty.</param>
    /// <param name="target">Serves the requests; the caller keeps ownership.</param>
    /// <param name="maxRequests">
    /// Maximum requests in flight at the target, over all clients. Together with those of the target's other
    /// users, at most <see cref="BlockLimits.MaxRequests"/>.
    /// </param>
    /// <param name="isReadOnly">
    /// Whether writes are refused even if the target is writable. That is needed beside a device, whose page
    /// cache would not see them.
    /// </param>
    /// <exception cref="ArgumentException">Name or description is too long.</exception>
    public NbdExport(
        string name, string description, IBlockTarget target, int maxRequests, bool isReadOnly = false)
    {
        _name = Encoding.UTF8.GetBytes(name);
        _description = Encoding.UTF8.GetBytes(description);
        if (_name.Length > MaxTextBytes || _description.Length > MaxTextBytes)
        {
            throw new ArgumentException(
                $"an export's name and description are limited to {MaxTextBytes} bytes", nameof(name));
        }

        Name = name;
        Target = target;
        IsReadOnly = isReadOnly || target.Limits.IsReadOnly;
        Requests = new NbdTargetQueue(target, Math.Min(maxRequests, target.Limits.MaxRequests));
    }

    /// <summary>Its name.</summary>
    public string Name { get; }

    /// <summary>Where requests go.</summary>
    public IBlockTarget Target { get; }

    /// <summary>Whether no client may write.</summary>
    public bool IsReadOnly { get; }

    /// <summary>What has changed since some moment; null if the export does not say.</summary>
    public NbdBitmap? Bitmap { get; init; }

    internal ReadOnlySpan<byte> NameBytes => _name;

    internal ReadOnlySpan<byte> DescriptionBytes => _description;

    internal NbdTargetQueue Requests { get; }

    internal NbdRangeOrder Order { get; } = new();

    /// <summary>Admits one oversize request at a time, which limits the memory outside the pool.</summary>
    internal NbdRangeOrder OversizeOrder { get; } = new();

    internal BlockLimits Limits => Target.Limits;

    /// <summary>
    /// Preferred size of requests in bytes: a power of two, at least the minimum ("Size constraints").
    /// </summary>
    internal int PreferredBytes => Math.Max(MinPreferredBytes,
        Math.Max(Limits.LogicalBlockBytes, Math.Max(Limits.PhysicalBlockBytes, Limits.OptimalIoBytes)));

    internal bool CanTrim => !IsReadOnly && Limits.MaxDiscardBytes > 0;

    // These flags hold for any target: an operation that it lacks is emulated with those that it has.
    internal NbdTransmissionFlags FlagsFor(NbdReplyStyle style)
    {
        // One target on one loop: a flush covers the writes acknowledged on any connection.
        NbdTransmissionFlags flags = NbdTransmissionFlags.HasFlags | NbdTransmissionFlags.SendFlush |
            NbdTransmissionFlags.SendFua | NbdTransmissionFlags.SendCache | NbdTransmissionFlags.CanMultiConn;
        flags |= IsReadOnly ? NbdTransmissionFlags.ReadOnly
            : NbdTransmissionFlags.SendWriteZeroes | NbdTransmissionFlags.SendFastZero;
        flags |= CanTrim ? NbdTransmissionFlags.SendTrim : NbdTransmissionFlags.None;
        flags |= style == NbdReplyStyle.Simple ? NbdTransmissionFlags.None : NbdTransmissionFlags.SendDf;
        return flags;
    }
}
