namespace Ublk.Replication.State;

/// <content>What a driver must know to leave an idle volume alone.</content>
public sealed partial class VolumeMachine
{
    /// <inheritdoc cref="Primary.VolumePrimary.NextTickAt"/>
    internal long NextTickAt(long now)
    {
        ReplicaMask members = _replicas.Configuration.Members;
        bool isIdle = Stage == VolumeStage.Serving && _requests.Count == 0 && Window.Count == 0 &&
            _replicas.Committed >= Acknowledged && _replicas.Configuration.Next is null &&
            _replicas.Connected == members && _replicas.Counting == members;

        // A replica that misses a heartbeat is watched closely from the next one on.
        foreach (int place in isIdle ? members : default)
        {
            isIdle &= _replicas.GrantedUntil(place) > now + 2 * _options.HeartbeatInterval;
        }

        return isIdle ? _heartbeats.NextAt : now;
    }
}
