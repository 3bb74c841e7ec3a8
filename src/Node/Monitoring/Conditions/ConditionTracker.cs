using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Monitoring.Conditions;

/// <summary>Names one trouble.</summary>
/// <param name="Kind">The kind of the event that tells of it.</param>
/// <param name="Subject">The volume or node.</param>
/// <param name="Replica">The replica's number; 0 for none.</param>
internal readonly record struct Condition(EventKind Kind, string Subject, uint Replica = 0);

/// <summary>What one look shows of a trouble.</summary>
/// <param name="IsThere">Null if the look proves neither that it is there nor that it is over.</param>
/// <param name="Text">The text of the event, if one follows.</param>
internal readonly record struct ConditionObservation(Condition Condition, bool? IsThere, string Text = "");

/// <summary>
/// Turns repeated looks into events: one when a trouble begins, and one when it ends. No clock and no I/O.
/// </summary>
/// <param name="looks">In how many looks in a row a trouble must be there.</param>
/// <param name="told">The troubles of which an earlier run of the daemon has told.</param>
internal sealed class ConditionTracker(int looks, IEnumerable<Condition> told)
{
    private Dictionary<Condition,
        int> _seen = told.Distinct().ToDictionary(condition => condition, _ => looks);

    /// <summary>The troubles that were told and have not ended.</summary>
    public Condition[] Open => [.. _seen.Where(one => one.Value == looks).Select(one => one.Key)];

    /// <summary>
    /// Takes one look. A trouble that it does not mention is forgotten: its volume is gone, or is another
    /// node's to watch.
    /// </summary>
    public List<ControlNote> See(IEnumerable<ConditionObservation> observations)
    {
        List<ControlNote> events = [];
        Dictionary<Condition, int> seen = [];
        foreach ((Condition condition, bool? isThere, string text) in observations)
        {
            int before = _seen.GetValueOrDefault(condition);
            bool isTold = before == looks;
            if (isThere ?? isTold)
            {
                seen[condition] = Math.Min(before + 1, looks);
            }

            EventKind? kind = isThere switch
            {
                false when isTold => EventKinds.EndOf(condition.Kind),
                true when before + 1 == looks => condition.Kind,
                _ => null,
            };
            if (kind is not null)
            {
                events.Add(new ControlNote(kind, condition.Subject, text));
            }
        }

        _seen = seen;
        return events;
    }
}
