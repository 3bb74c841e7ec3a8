using Ublk.Replication.Store;
using Ublk.Uring.Native;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <content>Configurations: the voting replicas and the volume's size.</content>
public sealed partial class ReplicaMachine
{
    private ReplicaConfiguration? _configuration;
    private int _configurationSession = -1;
    private long _configurationSize;
    private bool _isRingMoving;

    /// <summary>The image has been extended, or could not be.</summary>
    /// <param name="result">0, or −errno.</param>
    /// <param name="hasLongerRing">Whether the new size needs a longer ring, which is prepared now.</param>
    public void OnImageGrown(
        int result, LivePage<MappedLiveMemory> live, long now, bool hasLongerRing = false)
    {
        _context.Now = now;
        if (result < 0)
        {
            AnswerConfiguration(
                result == -Errno.ENOSPC ? AnswerStatus.NoSpace : AnswerStatus.IoError);
        }
        else
        {
            _context.Live = live;
            live.Grow(MetadataState.RegionsOf(_configurationSize));
            if (hasLongerRing)
            {
                _context.Log.Pause();
            }
            else
            {
                RecordConfiguration();
            }
        }

        Settle();
    }

    /// <summary>The longer ring has taken the place of the old one, or the attempt has failed.</summary>
    /// <param name="end">Where its log ends; null after a failure, which ends the replica.</param>
    public void OnRingMoved(RingLayout layout, LogPosition? end, long now)
    {
        _context.Now = now;
        if (end is { } position)
        {
            _isRingMoving = false;
            _context.Live.LastRecord = position.LastRecord;
            _context.Log.Continue(layout, position);
            RecordConfiguration();
        }
        else
        {
            ((IMetadataLogEffects)this).MetadataFailed(-Errno.EIO);
        }

        Settle();
    }

    private void MoveRingWhenPaused()
    {
        if (_context.Log.IsPaused && !_isRingMoving)
        {
            _isRingMoving = true;

            // The new ring counts from 1. A higher number in the live page would mean lost records.
            _context.Live.LastRecord = 0;
            _effects.MoveRing();
        }
    }

    // A volume never shrinks. The image is extended before the new size is recorded.
    private string? OnConfigure(int session, in Configure configure)
    {
        bool isNewer = configure.Number.Value > (State.Configuration?.Number ?? 0);
        bool isSize = configure.SizeBytes >= State.SizeBytes &&
            configure.SizeBytes <= StoreFormat.MaxVolumeBytes &&
            configure.SizeBytes % _context.Options.BlockBytes == 0;
        if (configure.Epoch.Value != _promises.Current.Epoch || !isSize)
        {
            return "the configuration is for another epoch, or its volume size is smaller or invalid";
        }

        if (_configuration?.Number == configure.Number.Value)
        {
            _configurationSession = session; // The session that asked before is gone.
            return null;
        }

        if (!isNewer || _configuration is not null)
        {
            bool isKnown = configure.Number.Value == State.Configuration?.Number;
            _effects.Send(session, new Configured(
                configure.Epoch, configure.Number, isKnown ? AnswerStatus.Ok : AnswerStatus.Busy));
            return null;
        }

        var old = new ReplicaMember[configure.OldReplicas.Count];
        configure.OldReplicas.CopyTo(old);
        var members = new ReplicaMember[configure.NewReplicas.Count];
        configure.NewReplicas.CopyTo(members);
        _configuration = new ReplicaConfiguration(
            configure.Number.Value, old, configure.OldWriteQuorum, members, configure.NewWriteQuorum);
        _configurationSession = session;
        _configurationSize = configure.SizeBytes;
        if (_configurationSize == State.SizeBytes)
        {
            RecordConfiguration();
        }
        else
        {
            _effects.GrowImage(ReplicaContext.Name(ReplicaIo.Configuration), _configurationSize);
        }

        return null;
    }

    private void RecordConfiguration()
    {
        const int Fixed = 64;
        if (_context.Log.BeginBatch(Fixed + _configuration!.EncodedBytes) != AppendResult.Queued)
        {
            AnswerConfiguration(AnswerStatus.NoSpace);
            return;
        }

        _context.Log.AddToBatch(_configuration);
        if (_configurationSize > State.SizeBytes)
        {
            _context.Log.AddToBatch(new SizeEntry(_configurationSize));
        }

        _context.Log.EndBatch(ReplicaContext.Name(ReplicaIo.Configuration));
    }

    private void FinishConfiguration()
    {
        _intents.Grow();
        Checksums.Grow();
        AnswerConfiguration(AnswerStatus.Ok);
    }

    private void AnswerConfiguration(AnswerStatus status)
    {
        _effects.Send(_configurationSession, new Configured(
            new Epoch(_promises.Current.Epoch), new ConfigurationNumber(_configuration!.Number), status));
        _configuration = null;
        _configurationSession = -1;
    }
}
