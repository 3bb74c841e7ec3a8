using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Volumes;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>
/// A snapshot, read from whichever of its copies can give each part. A call fails with
/// <see cref="ExitCode.BadImage"/> if no copy can ever give it, and with <see cref="ExitCode.TimedOut"/> if
/// one may later.
/// </summary>
internal sealed class ReplicatedImage : IFrozenImage
{
    private readonly Lock _lock = new();
    private readonly IRpcClient _nodes;
    private readonly SnapshotKey _key;
    private readonly SnapshotRecord _snapshot;

    // The copy that has failed last is tried last.
    private readonly List<Copy> _copies;

    /// <param name="except">The replica whose copy is not used.</param>
    /// <exception cref="CommandException">The snapshot was deleted.</exception>
    public ReplicatedImage(IRpcClient nodes, VolumeServices host, SnapshotKey key, uint except)
        : this(nodes, host.Metadata.State, host.Node.Value, key, except)
    {
    }

    public ReplicatedImage(IRpcClient nodes, ClusterState state, uint ownNode, SnapshotKey key, uint? except)
    {
        (_nodes, _key) = (nodes, key);
        _snapshot = state.Snapshot(key) ??
            throw new CommandException(ExitCode.BadImage, "the cluster has no record of the snapshot");
        BlockBytes = state.VolumeWithId(key.Volume)!.BlockBytes;
        _copies = [.. _snapshot.CopiesIn(state).Where(place => place.Replica != except)
            .OrderBy(place => place.Node != ownNode)
            .Select(place => new Copy(state.Node(place.Node)!, place.Replica))];
    }

    public long SizeBytes => _snapshot.SizeBytes;

    public int BlockBytes { get; }

    public ChangeMark Mark => SnapshotRules.Mark(_snapshot.Mark);

    public ValueTask ReadAsync(long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken) =>
        new(UseAsync(async copy =>
        {
            await copy.ReadAsync(offsetBytes, buffer, cancellationToken);
            return true;
        }));

    public Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken) =>
        UseAsync(copy => copy.DataAsync(cancellationToken));

    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        ChangeMark since, CancellationToken cancellationToken) =>
        UseAsync(copy => copy.ChangedAsync(since, cancellationToken));

    /// <inheritdoc cref="RemoteReading.VersionsAsync"/>
    public Task<byte[]> VersionsAsync(CancellationToken cancellationToken) =>
        UseAsync(copy => copy.VersionsAsync(cancellationToken));

    public async ValueTask DisposeAsync()
    {
        foreach (Copy copy in _copies)
        {
            if (copy.Reading is { IsCompletedSuccessfully: true } open)
            {
                await (await open).DisposeAsync();
            }
        }
    }

    private async Task<T> UseAsync<T>(Func<RemoteReading, Task<T>> use)
    {
        List<CommandException> failures = [];
        Copy[] copies;
        lock (_lock)
        {
            copies = [.. _copies];
        }

        foreach (Copy copy in copies)
        {
            try
            {
                return await use(await ReadingOf(copy));
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is { } code)
            {
                failures.Add(new CommandException(code, $"on node {copy.Node.Name}, {failure.Message}"));
                lock (_lock)
                {
                    // A damaged block leaves the rest of a reading usable.
                    copy.Reading = code == ExitCode.Failure && copy.Reading?.IsFaulted == false
                        ? copy.Reading : null;
                    _ = _copies.Remove(copy);
                    _copies.Add(copy);
                }
            }
        }

        throw new CommandException(
            failures.TrueForAll(one => one.Code == ExitCode.Failure) ? ExitCode.BadImage : ExitCode.TimedOut,
            $"snapshot {_snapshot.Name} cannot be read: " +
            string.Join(
                "; ", failures.Select(one => one.Message).DefaultIfEmpty("no other node has a copy")));
    }

    private Task<RemoteReading> ReadingOf(Copy copy)
    {
        lock (_lock)
        {
            return copy.Reading ??= Task.Run(async () => new RemoteReading(
                _nodes, copy.Node, await _nodes.AskAsync(
                    copy.Node, SnapshotRpcs.OpenCopy, new(_key, copy.Replica), CancellationToken.None)));
        }
    }

    private sealed class Copy(NodeRecord node, uint replica)
    {
        public NodeRecord Node => node;

        public uint Replica => replica;

        public Task<RemoteReading>? Reading { get; set; }
    }
}
