using Ublk.Wire.Ids;

namespace Ublk.Replication.Primary;

/// <summary>Allocates the request IDs of one writer, unique among its requests in flight.</summary>
internal sealed class RequestIds
{
    private uint _last;

    /// <summary>The next ID. IDs repeat after about four billion requests.</summary>
    public RequestId Next() => new(++_last);
}
