using Ublk.Replication.State;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <content>Transitions after an event: serving begins or ends, or a configuration takes effect.</content>
public sealed partial class VolumePrimary
{
    // Runs at the end of every event.
    private void Step()
    {
        if (_volume is null && _promotion.IsDone)
        {
            _membership.SettlesAt = _promotion.FirstSequence - 1;
            _volume = new VolumeMachine(
                _options.Serving, _membership.Current, _promotion.FirstSequence, _options.Local, this);
            if (_promotion.Led is { } led)
            {
                _volume.BeginLed(Store.MetadataState.RegionsOf(_membership.SizeBytes), led.Touched);
                _admissions.Undecided = led.Undecided(_membership.Current);
            }

            for (int place = 0; place < _isOpen.Length; place++)
            {
                if (_promotion.Started.Has(place) && _isOpen[place])
                {
                    Admit(place);
                }
                else if (_isOpen[place] && _promotion.Targets.Has(place))
                {
                    // Its start is in flight. It is sent all operations, and counts once it has recorded the
                    // start.
                    _volume.OnReplicaJoins(place, _promotion.FirstSequence - 1, hasFailed: false, _now);
                }
                else if (_isOpen[place])
                {
                    _effects.Close(place, CloseReason.Superseded, "the replica was late and will resync");
                }
            }

            _regrouping.OnTick(_volume, _now);
            _volume.OnTick(_now);
        }

        if (_volume is not null && _membership.TryFinish(_volume))
        {
            _volume.Reconfigure(_membership.Current, _now);
            _admissions.Grow();
            _effects.ConfigurationChanged();
        }

        _volume?.IsUndecided = _admissions.Undecided is { IsOpen: true };
        _scrubs.Step(_volume, _now);
        _admissions.Copies.Turns.Step(isHostWaiting: _volume is not { Replicas.CanServe: true });
        _alarm.SetForCopies(_admissions.Copies.Turns.NextAt);
        PrimaryStage stage = CurrentStage();
        if (stage != Stage)
        {
            Stage = stage;
            _effects.StageChanged(stage);
        }
    }

    private PrimaryStage CurrentStage()
    {
        if (_volume is null)
        {
            return _promotion.Stage;
        }

        if (_volume.Stage is VolumeStage.Fenced or VolumeStage.Released)
        {
            return PrimaryStage.Ended;
        }

        return _volume.IsLeft ? PrimaryStage.Failed : PrimaryStage.Serving;
    }

    private void Admit(int place)
    {
        ulong position = _promotion.FirstSequence - 1;
        if (_promotion.Led?.Joins[place] is { } join)
        {
            if (!_volume!.Replicas.InStream.Has(place))
            {
                _volume.OnReplicaJoins(place, position, hasFailed: false, _now);
            }

            _volume.OnReplicaJoined(place);
            _admissions.Continue(place, join, _volume);
        }
        else if (_volume!.Replicas.InStream.Has(place))
        {
            _volume.OnReplicaCurrent(place, position, position, _now);
        }
        else if (!_volume.OnReplicaReady(
            place, position, position, isReconciled: true, isCurrent: true, _now))
        {
            _effects.Close(place, CloseReason.Overloaded, "the replica is too far behind");
        }

        _membership.Tell(place); // There may be a newer configuration than when it was claimed.
    }
}
