namespace Ublk.ControlPlane.Metadata;

/// <summary>What turns one state into another, without secrets. A null member has not changed.</summary>
/// <param name="Result">The state that they make.</param>
/// <param name="Rest">See <see cref="RestOf"/>.</param>
internal sealed record StateChanges(
    StateMark Result, ClusterState? Rest, ListChanges<NodeRecord>? Nodes, ListChanges<VolumeRecord>? Volumes,
    ListChanges<JobRecord>? Jobs, ListChanges<StandbyRecord>? Standbys)
{
    public static StateChanges Between(ClusterState before, ClusterState after)
    {
        var result = StateMark.Of(after);
        (before, after) = (before.WithoutSecrets(), after.WithoutSecrets());
        ClusterState rest = RestOf(after);
        return new StateChanges(
            result, AreSame(RestOf(before), rest) ? null : rest, Between(before.Nodes, after.Nodes),
            Between(before.Volumes, after.Volumes), Between(before.Jobs, after.Jobs),
            Between(before.Standbys, after.Standbys));
    }

    /// <summary>The members that seldom change, and so travel together. New ones are among them.</summary>
    public static ClusterState RestOf(ClusterState state) => state with
    {
        Revision = 0, Nodes = [], Volumes = [],
        RecordedJobs = state.RecordedJobs is null ? null : [],
        RecordedStandbys = state.RecordedStandbys is null ? null : [],
    };

    /// <summary>Null if the result differs from the sender's, whose program may know more members.</summary>
    public ClusterState? ApplyTo(ClusterState before)
    {
        before = before.WithoutSecrets();
        ClusterState rest = Rest ?? before;
        ClusterState after = rest with
        {
            Revision = Result.Revision,
            Nodes = Apply(Nodes, before.Nodes),
            Volumes = Apply(Volumes, before.Volumes),
            RecordedJobs = rest.RecordedJobs is null ? null : Apply(Jobs, before.Jobs),
            RecordedStandbys = rest.RecordedStandbys is null ? null : Apply(Standbys, before.Standbys),
        };
        return StateMark.Of(after) == Result ? after : null;
    }

    private static bool AreSame(object one, object other) =>
        ReferenceEquals(one, other) || StateMark.DigestOf(one) == StateMark.DigestOf(other);

    // Commands never reorder the records that they keep.
    private static ListChanges<T>? Between<T>(IReadOnlyList<T> before, IReadOnlyList<T> after) where T : class
    {
        int head = before.Zip(after, AreSame).TakeWhile(isSame => isSame).Count();
        int tail = Enumerable.Range(1, Math.Min(before.Count, after.Count) - head)
            .TakeWhile(back => AreSame(before[^back], after[^back])).Count();
        IEnumerable<int> MiddleOf(IReadOnlyList<T> list) => Enumerable.Range(head, list.Count - head - tail);
        int[] OnlyIn(IReadOnlyList<T> list, IReadOnlyList<T> other) =>
        [
            .. MiddleOf(list).ExceptBy(
                MiddleOf(other).Select(at => StateMark.DigestOf(other[at])),
                at => StateMark.DigestOf(list[at])),
        ];

        return head == before.Count && head == after.Count ? null
            : new(OnlyIn(before, after), OnlyIn(after, before).ToDictionary(at => at, at => after[at]));
    }

    private static IReadOnlyList<T> Apply<T>(ListChanges<T>? changes, IReadOnlyList<T> before)
    {
        if (changes is null)
        {
            return before;
        }

        HashSet<int> removed = [.. changes.Removed];
        List<T> after = [.. before.Where((_, at) => !removed.Contains(at))];
        foreach ((int at, T record) in changes.Added.OrderBy(added => added.Key))
        {
            after.Insert(Math.Clamp(at, 0, after.Count), record);
        }

        return after;
    }
}

/// <summary>The changes of a list. A changed record is removed and added.</summary>
/// <param name="Removed">Positions in the old list.</param>
/// <param name="Added">Records by their positions in the new list.</param>
internal sealed record ListChanges<T>(IReadOnlyList<int> Removed, IReadOnlyDictionary<int, T> Added);
