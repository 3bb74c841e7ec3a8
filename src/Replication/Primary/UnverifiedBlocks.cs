using Ublk.Replication.Changes;
using Ublk.Replication.State;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>Keeps each replica's <see cref="Unverified"/> for the digests that follow it.</summary>
internal sealed class UnverifiedBlocks
{
    private readonly Unverified[] _last = new Unverified[ReplicaMask.Places];

    public void Note(int place, in Unverified unverified) => _last[place] = unverified;

    public BlockSet Take(int place, RequestId id)
    {
        Unverified last = _last[place];
        Forget(place);
        return last.Id == id ? new BlockSet(last.Lower, last.Upper) : default;
    }

    public void Forget(int place) => _last[place] = default;
}
