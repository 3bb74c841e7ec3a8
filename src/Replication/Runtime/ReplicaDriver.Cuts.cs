namespace Ublk.Replication.Runtime;

/// <content>The replica's cuts, which end with it.</content>
internal sealed partial class ReplicaDriver
{
    private readonly List<CutDriver> _cuts = [];

    /// <summary>Its loop.</summary>
    public Uring.Loop Loop => _loop;

    /// <summary>Takes a new cut.</summary>
    public void Add(CutDriver cut) => _cuts.Add(cut);

    /// <summary>
    /// Handles an event of a cut within the replica's turn, unless the replica has stopped.
    /// </summary>
    /// <param name="handle">Calls the machine.</param>
    public void OnCutEvent(Action handle)
    {
        _turn.Begin();
        if (!_isHalted)
        {
            handle();
        }

        TellIfQuiet();
        _turn.End();
    }

    /// <summary>Forgets a cut that has ended.</summary>
    public void Remove(CutDriver cut) => _cuts.Remove(cut);
}
