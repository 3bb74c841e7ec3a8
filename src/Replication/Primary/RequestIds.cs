using Ublk.Wire.Ids;

namespace Ublk.Replication.Primary;

/// <summary>Allocates the request IDs of one writer, unique among its requests in flight.</summary>
internal sealed class RequestIds
{
    private const uint BackgroundBit = 1u << 31;

    private uint _last;

    /// <summary>The next ID. IDs repeat after about two billion requests.</summary>
    public RequestId Next() => new(++_last & ~BackgroundBit);

    /// <summary>The next ID, for a request that no host waits for.</summary>
    public RequestId NextBackground() => new(++_last | BackgroundBit);

    public static bool IsBackground(RequestId id) => (id.Value & BackgroundBit) != 0;
}
