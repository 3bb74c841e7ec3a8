using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Metadata;

namespace Ublk.Tests.Unit.Scheduling;

/// <summary>The real metadata commands, without a log. Any thread.</summary>
internal sealed class WorldMetadata(ClusterWorld world) : IClusterMetadata
{
    private readonly Lock _lock = new();
    private TaskCompletionSource<ClusterState> _changed = new();

    public ClusterState State => world.State;

    /// <summary>How many of the next commands get no answer.</summary>
    public int Refusals { get; set; }

    public CommandAnswer Done(ClusterCommand command)
    {
        CommandAnswer answer;
        TaskCompletionSource<ClusterState> changed;
        lock (_lock)
        {
            answer = world.Done(command);
            (changed, _changed) = (_changed, new());
        }

        changed.SetResult(State);
        return answer;
    }

    public Task<ClusterState> ChangedAsync(ulong revision, CancellationToken cancellationToken = default)
    {
        lock (_lock)
        {
            return State.Revision > revision ? Task.FromResult(State)
                : _changed.Task.WaitAsync(cancellationToken);
        }
    }

    public Task<CommandAnswer> ExecuteAsync(
        ClusterCommand command, CancellationToken cancellationToken = default)
    {
        if (Refusals > 0)
        {
            Refusals--;
            throw new MetadataException(MetadataError.OutcomeUnknown, "no answer");
        }

        return Task.FromResult(Done(command));
    }

    public Task<ClusterState> ReadAsync(CancellationToken cancellationToken = default) =>
        Task.FromResult(State);
}
