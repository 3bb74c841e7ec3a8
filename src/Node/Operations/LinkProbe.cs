using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;

namespace Ublk.Node.Operations;

/// <summary>
/// Lets a voter call the other nodes in turn. Their heartbeats show only that they can call the voter, and a
/// firewall may block the other direction. One caller at a time.
/// </summary>
internal sealed class LinkProbe(IClusterNode own, CancellationToken ending)
{
    private readonly Dictionary<uint, Task<bool>> _calls = [];
    private readonly Dictionary<uint, bool> _hasAnswered = [];
    private int _turn;

    /// <summary>Notes the calls that have ended, and repeats those that have failed.</summary>
    /// <param name="heard">The nodes that send heartbeats to this one, but get none from it.</param>
    /// <param name="callsNext">Whether the next node has its turn.</param>
    /// <returns>See <see cref="Heartbeat.Unanswered"/>.</returns>
    public async Task<IReadOnlyList<uint>?> LookAsync(NodeRecord[] heard, bool callsNext)
    {
        foreach ((uint node, Task<bool> call) in _calls.Where(one => one.Value.IsCompleted).ToArray())
        {
            _ = _calls.Remove(node);
            _hasAnswered[node] = await call;
        }

        // Only an answer clears a node, and its restart does not.
        uint[] unanswered =
            [.. heard.Select(node => node.Id).Where(node => !_hasAnswered.GetValueOrDefault(node, true))];
        NodeRecord? next = callsNext && heard.Length > 0 ? heard[_turn = (_turn + 1) % heard.Length] : null;
        foreach (NodeRecord node in heard.Where(
            one => (one.Id == next?.Id || unanswered.Contains(one.Id)) && !_calls.ContainsKey(one.Id)))
        {
            _calls[node.Id] = AnswersAsync(node);
        }

        return unanswered is [] ? null : unanswered;
    }

    private async Task<bool> AnswersAsync(NodeRecord node)
    {
        try
        {
            _ = await own.Rpcs.AskAsync(node, NodeRpcs.Ping, Nothing.Value, ending);
            return true;
        }
        catch (CommandException failure)
        {
            // A refusal is an answer too.
            return failure.Code != ExitCode.TimedOut;
        }
    }
}
