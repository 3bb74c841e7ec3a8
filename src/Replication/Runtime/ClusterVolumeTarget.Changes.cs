using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <content>
/// Changes while the volume is attached: where its replicas are, who decides, how large it is.
/// The cluster metadata has recorded a change before it is told here; where an attempt fails meanwhile, the
/// next one begins with it.
/// </content>
public sealed partial class ClusterVolumeTarget
{
    private static readonly VolumePlace s_nobody = new(null, null, null);

    private VolumeConfiguration _configuration;
    private long _wantedBytes;
    private TaskCompletionSource? _change;
    private Task _leaving = Task.CompletedTask;

    /// <summary>Number of the configuration in force; 0 before the volume is served.</summary>
    public ulong ConfigurationNumber =>
        Stage == PrimaryStage.Serving ? Primary.Configuration.Number : 0;

    /// <summary>
    /// Whether a joint configuration that is in force may be followed by one of its new set: the metadata
    /// must not record that before.
    /// </summary>
    public bool IsSettled => Writer.HasBegun && Primary.IsSettled;

    /// <summary>
    /// A replica gets a place: it learns what the volume holds, and decides nothing before a configuration
    /// names it. Callable from any thread.
    /// </summary>
    /// <param name="place">A place that nobody has.</param>
    /// <param name="replica">
    /// Who, and how it is reached; one of this node like others, by its address: the host reads it from the
    /// next attachment on.
    /// </param>
    /// <exception cref="InvalidOperationException">Somebody has the place.</exception>
    public Task AddAsync(int place, VolumePlace replica) => Loop.InvokeAsync(() =>
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThanOrEqual(place, _places.Length);
        if (_places[place].Member is not null || replica is not { Member: { } member, Peer: not null })
        {
            throw new InvalidOperationException($"place {place} has a replica, or nobody is to have it");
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
    /// A replica that does not decide is let go of: nobody connects to it any more, and if it is the one of
    /// this node, the host's reads go to others. Callable from any thread.
    /// </summary>
    /// <param name="place">Its place; one that nobody has changes nothing.</param>
    /// <exception cref="InvalidOperationException">It decides.</exception>
    public async Task RemoveAsync(int place)
    {
        Task gone = await Loop.InvokeAsync(() => Remove(place)).ConfigureAwait(false);
        await gone.ConfigureAwait(false);
    }

    /// <summary>Brings the next configuration into force, while requests go on. Any thread.</summary>
    /// <param name="next">The one after that in force; all of its members have places.</param>
    /// <param name="sizeBytes">Size in bytes, at least that in force; whoever follows has room.</param>
    /// <returns>
    /// Ends when it is in force. It waits, as requests do, for as long as fewer than a quorum are there.
    /// </returns>
    /// <exception cref="InvalidOperationException">
    /// Another change is under way, or the volume is not served, or is so no more.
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
            throw new InvalidOperationException($"the replica in place {place} decides");
        }

        Turn.Begin();
        IReplicaLink link = Links[place];
        link.Close(CloseReason.WrongConfiguration, "it is no replica of the volume any more");
        Turn.End(); // The writer has heard of it.
        if (_places[place].Local is not null)
        {
            Writer.LeaveLocal();
            _local!.IsOfHost = false;
        }

        _places[place] = s_nobody;
        Links[place] = NoLink.Instance;
        Task gone = link is PeerLink peer ? peer.DisposeAsync().AsTask() : Task.CompletedTask;
        _leaving = Task.WhenAll(_leaving, gone);
        return gone;
    }

    private protected override void AbandonChange()
    {
        _ = _change?.TrySetException(new InvalidOperationException("the volume is served no more"));
        _ = _change?.Task.Exception; // Not everybody waits for one.
        _change = null;
    }
}
