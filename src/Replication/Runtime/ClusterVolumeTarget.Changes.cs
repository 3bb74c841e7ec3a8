using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <content>
/// Changes to an attached volume: replica locations, voting replicas and size. The cluster metadata records
/// each change first, so if an attempt fails meanwhile, the next one starts with the change.
/// </content>
public sealed partial class ClusterVolumeTarget
{
    private static readonly VolumePlace s_nobody = new(null, null, null);

    private VolumeConfiguration _configuration;
    private long _wantedBytes;
    private TaskCompletionSource? _change;
    private Task _leaving = Task.CompletedTask;

    /// <summary>The configuration in force; null unless the volume is served.</summary>
    public VolumeConfiguration? Configuration => Stage == PrimaryStage.Serving ? Primary.Configuration : null;

    /// <summary>Its number; 0 for none.</summary>
    public ulong ConfigurationNumber => Configuration?.Number ?? 0;

    /// <summary>
    /// Whether a joint configuration that is in force may be followed by one of its new set: the metadata
    /// must not record that before.
    /// </summary>
    public bool IsSettled => Writer.HasBegun && Primary.IsSettled;

    /// <summary>
    /// Adds a replica as a learner: it receives the volume's data, but does not vote until a configuration
    /// names it. Any thread.
    /// </summary>
    /// <param name="place">An empty place.</param>
    /// <param name="replica">
    /// The replica and its address. Even a local replica is reached by address; the host reads it directly
    /// from the next attachment on.
    /// </param>
    /// <exception cref="InvalidOperationException">The place is taken.</exception>
    public Task AddAsync(int place, VolumePlace replica) => Loop.InvokeAsync(() =>
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThanOrEqual(place, _places.Length);
        if (_places[place].Member is not null || replica is not { Member: { } member, Peer: not null })
        {
            throw new InvalidOperationException($"place {place} is taken, or no replica was given for it");
        }

        Turn.Begin();
        _places[place] = replica with { Local = null };
        _problems[place] = null;
        _damages[place] = null;
        Links[place] = LinkTo(_places[place]);
        if (Writer.HasBegun)
        {
            Primary.Add(place, member);
        }

        (Links[place] as PeerLink)?.Start(place, Writer);
        Turn.End();
        return true;
    });

    /// <summary>
    /// Removes a non-voting replica and disconnects from it. If it is local, the host's reads go to other
    /// replicas. Any thread.
    /// </summary>
    /// <param name="place">Its place; an empty place is ignored.</param>
    /// <exception cref="InvalidOperationException">It is a voting replica.</exception>
    public async Task RemoveAsync(int place)
    {
        Task gone = await Loop.InvokeAsync(() => Remove(place)).ConfigureAwait(false);
        await gone.ConfigureAwait(false);
    }

    /// <summary>Brings the next configuration into force, while requests go on. Any thread.</summary>
    /// <param name="next">The one after that in force; all of its members have places.</param>
    /// <param name="sizeBytes">
    /// The new size, at least the current one; the replicas must have the space.
    /// </param>
    /// <returns>
    /// Completes when it is in force. Like requests, it waits while no quorum is reachable.
    /// </returns>
    /// <exception cref="InvalidOperationException">
    /// Another change is in progress, or the volume is not served or stops being served.
    /// </exception>
    public async Task ReconfigureAsync(VolumeConfiguration next, long sizeBytes)
    {
        Task change = await Loop.InvokeAsync(() => Reconfigure(next, sizeBytes)).ConfigureAwait(false);
        await change.ConfigureAwait(false);
    }

    private protected override void CompleteChange()
    {
        _ = _change?.TrySetResult();
        _change = null;
    }

    private Task Reconfigure(VolumeConfiguration next, long sizeBytes)
    {
        if (_change is not null || Stage != PrimaryStage.Serving || Primary.IsReconfiguring)
        {
            throw new InvalidOperationException(Stage == PrimaryStage.Serving
                ? "another change of the volume is under way" : "the volume is not served now");
        }

        var change = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Turn.Begin();
        try
        {
            // It may be in force before the call returns.
            _change = change;
            Primary.Reconfigure(next, sizeBytes, Now);
            _configuration = next;
            _wantedBytes = sizeBytes;
        }
        catch
        {
            _change = null;
            throw;
        }
        finally
        {
            Turn.End();
        }

        return change.Task;
    }

    private Task Remove(int place)
    {
        if (_places[place].Member is null)
        {
            return Task.CompletedTask;
        }

        if (_configuration.Members.Has(place))
        {
            throw new InvalidOperationException($"the replica in place {place} is a voting replica");
        }

        Turn.Begin();
        IReplicaLink link = Links[place];
        link.Close(CloseReason.WrongConfiguration, "the replica was removed from the volume");
        Turn.End(); // Notifies the writer.
        if (_places[place].Local is not null)
        {
            Writer.LeaveLocal();
            _local!.IsOfHost = false;
        }

        if (Writer.HasBegun)
        {
            Primary.Remove(place);
        }

        _places[place] = s_nobody;
        Links[place] = NoLink.Instance;
        Task gone = Task.CompletedTask;
        if (link is PeerLink peer)
        {
            gone = peer.DisposeAsync().AsTask();
        }

        _leaving = Task.WhenAll(_leaving, gone);
        return gone;
    }

    private protected override void AbandonChange()
    {
        _ = _change?.TrySetException(new InvalidOperationException("the volume is no longer served"));
        _ = _change?.Task.Exception; // Mark it observed: the task may have no waiter.
        _change = null;
    }
}
