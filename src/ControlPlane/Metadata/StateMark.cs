using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text.Json;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Names a state without its secrets. The revision alone does not: restored metadata repeats revisions, and a
/// program drops the members that it does not know. Any thread.
/// </summary>
/// <param name="Digest">Covers everything except the revision.</param>
internal sealed record StateMark(ulong Revision, Guid Digest)
{
    // Records are immutable, and a state shares most of them with the next, so each is encoded only once.
    private static readonly ConditionalWeakTable<object, StrongBox<Guid>> s_digests = [];
    private static readonly ConditionalWeakTable<ClusterState, StateMark> s_marks = [];

    public static StateMark Of(ClusterState state) => s_marks.GetValue(state, Compute);

    /// <summary>The digest of a record's JSON.</summary>
    public static Guid DigestOf(object record) => s_digests.GetValue(record, static one => new(
        Hash(JsonSerializer.SerializeToUtf8Bytes(one, one.GetType(), MetadataJson.Default)))).Value;

    private static StateMark Compute(ClusterState state)
    {
        state = state.WithoutSecrets();
        IEnumerable<object>[] lists =
            [[StateChanges.RestOf(state)], state.Nodes, state.Volumes, state.Jobs, state.Standbys];
        Guid[] digests = [.. lists.SelectMany(list => list).Select(DigestOf)];
        return new StateMark(state.Revision, Hash(MemoryMarshal.AsBytes(digests.AsSpan())));
    }

    private static Guid Hash(ReadOnlySpan<byte> bytes) => new(SHA256.HashData(bytes).AsSpan(0, 16));
}
