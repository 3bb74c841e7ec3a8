using System.Buffers;
using System.Text.Json;
using Ublk.ControlPlane.Raft;

namespace Ublk.ControlPlane.Metadata;

/// <summary>The cluster's state in a snapshot of the log.</summary>
/// <param name="Version">The format version, 1.</param>
internal sealed record SavedState(int Version, ClusterState State);

/// <summary>The state that a voter has computed from its log, up to an entry.</summary>
internal sealed record LogDigest(ulong Index, StateMark State);

/// <summary>The state machine that builds the cluster state from the log.</summary>
/// <param name="first">The state before the first entry; null for that without a cluster.</param>
internal sealed class ClusterLog(NewestState newest, ClusterState? first = null) : IReplicatedMachine
{
    private const int Version = 1;

    private readonly Lock _showing = new();
    private volatile ClusterState _state = first ?? ClusterState.Empty;
    private volatile Applied? _applied;
    private bool _isVerified;
    private int _level;

    /// <summary>The state after all commands that were applied here.</summary>
    public ClusterState State => _state;

    /// <summary>What the last command has left; null before the first since a snapshot was loaded.</summary>
    public LogDigest? Digest => _applied is { } last ? new(last.Index, StateMark.Of(last.State)) : null;

    /// <summary>
    /// Lets the node see this machine's states from now on. The library applies entries while it is still
    /// verifying them, so a damaged log makes wrong states before it is refused.
    /// </summary>
    public void Publish()
    {
        lock (_showing)
        {
            _isVerified = true;
            Show();
        }
    }

    public byte[] Apply(ulong index, ReadOnlySequence<byte> command)
    {
        ReadOnlyMemory<byte> bytes = command.IsSingleSegment ? command.First : command.ToArray();
        int level = CommandLevels.NamedBy(bytes);
        if (level > _level)
        {
            // Even if it changes nothing: a program of a lower level cannot replay a log that holds it.
            _level = level;
            Show();
        }

        if (level > ClusterRules.Level)
        {
            // If this voter skipped the command, its state would differ from that of the others.
            throw new InvalidDataException(CommandLevels.TooOld("this node", level));
        }

        (ClusterState after, CommandAnswer answer) = ClusterMachine.Apply(_state, bytes.Span);
        (_state, _applied) = (after, new Applied(index, after));
        Show();
        return JsonSerializer.SerializeToUtf8Bytes(answer, MetadataJson.Default.CommandAnswer);
    }

    public byte[] Save() => JsonSerializer.SerializeToUtf8Bytes(
        new SavedState(Version, _state), MetadataJson.Default.SavedState);

    public void Load(ReadOnlyMemory<byte> state)
    {
        try
        {
            using var json = JsonDocument.Parse(state);
            int version = json.RootElement.GetProperty("version").GetInt32();
            if (version != Version)
            {
                throw new InvalidDataException(
                    $"the cluster's state has format {version}, but this program knows format {Version}: " +
                    "start the newer program again");
            }

            _state = json.RootElement.Deserialize(MetadataJson.Default.SavedState)?.State ??
                throw new InvalidDataException("the cluster's state is missing");
            _applied = null;
            Show();
        }
        catch (Exception damage) when (
            damage is JsonException or KeyNotFoundException or InvalidOperationException or FormatException)
        {
            throw new InvalidDataException($"the cluster's state cannot be read: {damage.Message}", damage);
        }
    }

    private void Show()
    {
        lock (_showing)
        {
            if (_isVerified)
            {
                newest.Reach(_level);
                _ = newest.Offer(_state, isWhole: true);
            }
        }
    }

    private sealed record Applied(ulong Index, ClusterState State);
}
