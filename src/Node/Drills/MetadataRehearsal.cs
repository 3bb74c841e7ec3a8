using Ublk.Node.Common;
using Ublk.Node.Metadata;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills;

/// <summary>The result of a rehearsal.</summary>
/// <param name="Proof">What was seen.</param>
/// <param name="Problem">Why the copy is of no use; null if it is.</param>
internal sealed record RehearsalResult(IReadOnlyList<string> Proof, string? Problem = null);

/// <summary>Runs 'metadata recover' on a copy of a running voter's files, and compares the result.</summary>
internal static class MetadataRehearsal
{
    private const int Attempts = 3;
    private const UnixFileMode Private =
        UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;

    /// <summary>Rehearses the recovery.</summary>
    /// <param name="metadata">The running metadata.</param>
    /// <param name="directory">Its files.</param>
    /// <param name="copy">Where the copy is made. It has the authority's key, and is removed.</param>
    /// <param name="time">Clock.</param>
    public static async Task<RehearsalResult> RunAsync(
        ClusterMetadata metadata, string directory, string copy, TimeProvider time)
    {
        // A copy of files that changed meanwhile may be useless, which says nothing about the files.
        for (int attempt = 1; ; attempt++)
        {
            ClusterState state = await metadata.ReadAsync().ConfigureAwait(false);
            RehearsalResult result;
            try
            {
                Remove(copy);
                Copy(directory, copy);
                ClusterState found = (await ClusterRecovery.LookAsync(copy).ConfigureAwait(false)).State;
                result = Compare(state, found.Revision,
                    await ClusterRecovery.RecoverAsync(copy, metadata.Address, time).ConfigureAwait(false));
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is not null)
            {
                result = new RehearsalResult([], $"the copy cannot be recovered: {failure.Message}");
            }
            finally
            {
                Remove(copy);
            }

            if (result.Problem is null || attempt == Attempts)
            {
                return result;
            }
        }
    }

    private static RehearsalResult Compare(ClusterState state, ulong revision, ClusterState recovered)
    {
        static IEnumerable<string> Content(ClusterState of) =>
        [
            .. of.Nodes.Select(node => $"node {node.Id} {node.Name} {node.Standing}"),
            .. of.Volumes.Select(volume => $"volume {volume.Name} {volume.Id} {volume.Version} " +
                string.Join(',', volume.Replicas.Select(replica => replica.Incarnation))),
        ];
        return new RehearsalResult(
            [
                $"the copy opened at revision {revision}, and its recovery has the same " +
                $"{state.Nodes.Count(node => node.Standing != NodeStanding.Removed)} nodes and " +
                $"{state.Volumes.Count} volumes as the cluster",
            ],
            revision != state.Revision ? $"the copy has revision {revision}, and the cluster {state.Revision}"
            : Content(state).SequenceEqual(Content(recovered), StringComparer.Ordinal) ? null
            : "the recovered copy has other nodes or volumes than the cluster");
    }

    private static void Remove(string copy)
    {
        if (Directory.Exists(copy))
        {
            Directory.Delete(copy, recursive: true);
        }
    }

    // Not File.Copy, which respects the locks of the running log.
    private static void Copy(string from, string to)
    {
        _ = Directory.CreateDirectory(to, Private);
        byte[] part = new byte[64 << 10];
        foreach (string path in Directory.GetFiles(from))
        {
            using FileHandle source = FileHandle.Open(path, FileAccess.Read);
            using FileStream target = File.Create(Path.Combine(to, Path.GetFileName(path)));
            while (source.ReadAt(part, target.Position) is not 0 and int count)
            {
                target.Write(
                    part, 0, count > 0 ? count : throw new SystemCallException($"read {path}", count));
            }
        }

        foreach (string inner in Directory.GetDirectories(from))
        {
            Copy(inner, Path.Combine(to, Path.GetFileName(inner)));
        }
    }
}
