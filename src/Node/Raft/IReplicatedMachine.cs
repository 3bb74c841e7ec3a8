using System.Buffers;

namespace Ublk.Node.Raft;

/// <summary>
/// The state that a log builds up. Called by one thread at a time. Never throws for a command, whatever its
/// bytes: an exception would come again on every voter and at each start, and ends the process.
/// </summary>
internal interface IReplicatedMachine
{
    /// <summary>Takes the next command, in the order of the log, which is the same on every voter.</summary>
    /// <param name="index">Its index in the log; grows, not always by one.</param>
    /// <param name="command">Its bytes, valid during the call.</param>
    /// <returns>The answer for who proposed it; the same on every voter.</returns>
    byte[] Apply(ulong index, ReadOnlySequence<byte> command);

    /// <summary>
    /// The whole state, some MiB at most (<see cref="RaftLogOptions.MaxStateBytes"/>): it is kept in memory,
    /// and goes to a voter that is far behind in one request.
    /// </summary>
    byte[] Save();

    /// <summary>Replaces the state by one that was saved, here or by another voter.</summary>
    /// <param name="state">What <see cref="Save"/> answered; not to be kept.</param>
    /// <exception cref="InvalidDataException">
    /// It cannot be read. The bytes are whole, so they are a later version's: a start is refused with this
    /// message, and a running log fails, rather than go on without the state.
    /// </exception>
    void Load(ReadOnlyMemory<byte> state);
}
