using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Drills.Reports;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills;

/// <summary>The result of a rehearsal.</summary>
/// <param name="Text">What was seen.</param>
internal sealed record RehearsalResult(Verdict Verdict, string Text, ServedPoint? Point = null);

/// <summary>Runs 'metadata recover' on a copy of a running voter's files, and compares the result.</summary>
internal static class MetadataRehearsal
{
    private const int Attempts = 3;
    private const UnixFileMode Private =
        UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;

    /// <summary>Rehearses the recovery.</summary>
    /// <param name="directory">Its files.</param>
    /// <param name="copy">Where the copy is made. It has the authority's key, and is removed.</param>
    public static async Task<RehearsalResult> RunAsync(
        ClusterMetadata metadata, string directory, string copy, TimeProvider time)
    {
        // A copy of files that changed meanwhile may be useless, which says nothing about the files.
        for (int attempt = 1; ; attempt++)
        {
            ClusterState state = await metadata.ReadAsync();
            RehearsalResult result;
            bool isCopied = false;
            try
            {
                Remove(copy);
                Copy(directory, copy);
                isCopied = true;
                ClusterState found = (await ClusterRecovery.LookAsync(copy)).State;
                result = Compare(state, found.Revision,
                    await ClusterRecovery.RecoverAsync(copy, metadata.Address, time));
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is not null)
            {
                result = isCopied ? new(Verdict.Fail, $"the copy cannot be recovered: {failure.Message}")
                    : new(Verdict.Inconclusive, $"no copy could be made: {failure.Message}");
            }
            finally
            {
                Remove(copy);
            }

            if (result.Verdict == Verdict.Pass || attempt == Attempts)
            {
                return result.Verdict == Verdict.Fail && metadata.State.Revision != state.Revision
                    ? new(Verdict.Inconclusive, "the metadata kept changing; run the drill again") : result;
            }
        }
    }

    private static RehearsalResult Compare(ClusterState state, ulong revision, ClusterState recovered)
    {
        static IEnumerable<string> Content(ClusterState of) =>
        [
            .. of.Nodes.Select(node => $"node {node.Id} {node.Name} {node.Standing}"),
            .. of.Volumes.Select(volume => $"volume {volume.Name} {volume.Id} {volume.Epoch} " +
                string.Join(',', volume.Replicas.Select(replica => replica.Incarnation))),
        ];
        if (revision != state.Revision)
        {
            return new(Verdict.Fail, $"the copy has revision {revision}, and the cluster {state.Revision}");
        }

        if (!Content(state).SequenceEqual(Content(recovered), StringComparer.Ordinal))
        {
            return new(Verdict.Fail, "the recovered copy has other nodes or volumes than the cluster");
        }

        return new(Verdict.Pass, $"the copy opened at revision {revision}, and its recovery has the same " +
            $"{state.Nodes.Count(node => node.Standing != NodeStanding.Removed)} nodes and " +
            $"{state.Volumes.Count} volumes as the cluster");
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
