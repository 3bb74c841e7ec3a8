using System.Net.Sockets;
using Ublk.Common;
using Ublk.ControlPlane.Raft;
using Ublk.Wire;

namespace Ublk.ControlPlane.Metadata;

/// <content>
/// A log that fails does not end the daemon, which serves volumes. The node follows the other voters, and
/// tries its log again. If that is lost, the leader replaces it (<see cref="VoterPlan"/>).
/// </content>
internal sealed partial class ClusterMetadata
{
    // Two files of the log.
    private const long RoomBytes = 2 << 20;

    // Each attempt reads and applies the whole log.
    private static readonly Backoff s_logBackoff = new(TimeSpan.FromSeconds(2), TimeSpan.FromSeconds(30));

    private static readonly TimeSpan s_comparePeriod = TimeSpan.FromSeconds(5);

    private volatile LogFault? _fault;
    private volatile LogFault? _invitationFault;

    // Whether the log holds commands that the leader lacks. Used in turn.
    private bool _hasDiverged;

    public LogFault? LogFault
    {
        get
        {
            if (_part is not null)
            {
                return null;
            }

            IReadOnlyList<string> voters = Voters;
            if (voters.Contains(_options.Address, StringComparer.Ordinal))
            {
                return _fault ?? LogFault.Missing(_files.LogPath);
            }

            // A repair that has failed half-way leaves two voters, of which neither may fail.
            return voters.Count == 2 ? _invitationFault : null;
        }
    }

    // Without a saved state the node would not know its volumes, and a program that is too old must not run.
    private async Task BeginOrSuspendAsync(CancellationToken cancellationToken)
    {
        try
        {
            await BeginAsync(cancellationToken);
        }
        catch (Exception failure) when (failure is not (OperationCanceledException or SocketException) &&
            _kept is not null && !Faulted.IsCompleted)
        {
            Suspend(failure);
        }
        catch (RaftException damage) when (_kept is null && _options.Addresses?.Contacts.Length > 1)
        {
            // The service manager starts a daemon again that ends with this code.
            throw new CommandException(ExitCode.Failure,
                $"{damage.Message.TrimEnd('.')}, and no other node has sent the metadata",
                "keep the files, and start the daemon of another node");
        }
    }

    private async Task CloseOnFaultAsync(Part part)
    {
        RaftException fault = await part.Log.Faulted;
        await GuardAsync(() => InTurnAsync(
            async () =>
            {
                if (_part == part)
                {
                    _heard = new Heard(Voters, null);
                    Suspend(fault);
                    if (fault.Error == RaftError.Diverged)
                    {
                        _hasDiverged = true;
                        _options.OnLoss?.Invoke(fault.Message);
                    }

                    _part = null;
                    await part.Log.DisposeAsync().AsTask()
                        .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                }
            },
            _ending.Token));
    }

    // Raft cannot tell two histories with the same terms apart. Only a voter that differs from both others
    // stops, so a majority stays. They compare once the log rests, because they must be at the same entry.
    private async Task CompareLogsAsync()
    {
        LogDigest? before = null, confirmed = null;
        while (true)
        {
            await PauseAsync(s_comparePeriod, _ending.Token);
            Part? part = IsVoter ? _part : null;
            LogDigest? own = part?.Machine.Digest;
            if (part is not null && own is not null && own == before && own != confirmed)
            {
                LogDigest?[] others = await Task.WhenAll(
                    Voters.Where(voter => voter != Address).Select(voter => DigestOfAsync(voter, own)));
                if (others.Contains(own))
                {
                    confirmed = own;
                }
                else if (others is [{ } one, var other] && one == other && one.Index == own.Index)
                {
                    part.Log.Fail(new RaftException(RaftError.Diverged,
                        $"the log in {_files.LogPath} has committed entries that the other voters lack"));
                }
            }

            before = own;
        }
    }

    private async Task<LogDigest?> DigestOfAsync(string voter, LogDigest own)
    {
        using Limit limit = Within(_options.WatchLimit, CancellationToken.None);
        try
        {
            // Another release may write the same state with other members.
            ViewReply reply = await _peers.WatchAsync(voter, 0, own.State, limit.Token);
            return reply.Level == ClusterRules.Level ? reply.Log : null;
        }
        catch (Exception failure) when (failure is MetadataException or OperationCanceledException)
        {
            return null;
        }
    }

    private async Task RetryLogAsync()
    {
        int attempts = 0;
        while (true)
        {
            await PauseAsync(s_logBackoff.After(attempts + 1), _ending.Token);
            if (Voters.Count != 2)
            {
                _invitationFault = null;
            }

            if (_fault is null)
            {
                attempts = 0;
            }
            else if (_files.HasRoom(RoomBytes))
            {
                await InTurnAsync(TryLogAsync, _ending.Token);
                attempts = _fault is { IsCopy: true } ? 0 : attempts + 1;
            }
        }
    }

    private async Task TryLogAsync()
    {
        try
        {
            if (_part is not null)
            {
                return;
            }

            if (_files.HasLog && await IsNoVoterAsync([], _ending.Token))
            {
                await LeaveAsync();
            }

            // Such a log would start, and seem sound for a moment.
            if (!_hasDiverged)
            {
                await BeginAsync(_ending.Token);
                _fault = null;
            }
        }
        catch (Exception failure) when (!_ending.IsCancellationRequested)
        {
            Suspend(failure);
        }
    }

    private void Suspend(Exception failure)
    {
        var fault = LogFault.Of(failure);
        if (fault != _fault)
        {
            _fault = fault;
            _logger.LogFailed(fault.Problem);
        }
    }
}
