using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Uring;

namespace Ublk.Node.Volumes;

/// <content>Gets the volume served, starts its frontends and its hook, and follows the metadata.</content>
internal sealed partial class ServedVolume
{
    private static readonly TimeSpan s_pendingPause = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_restPause = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_attemptPause = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_releasePause = TimeSpan.FromMilliseconds(150);

    private IsolationWatch Isolation => field ??= new(_host, _local, _isResumed);

    private async Task ServeAsync(CancellationToken cancellationToken)
    {
        await _local.BeginAsync();
        try
        {
            await _local.Target!.Served.WaitAsync(s_serveLimit, _host.Time, cancellationToken);
        }
        catch (TimeoutException)
        {
            PrimaryStage stage = await _local.Loop.InvokeAsync(() => _local.Target!.Stage);
            if (stage is PrimaryStage.Reconciling or PrimaryStage.Starting)
            {
                // If aborted, the copy would start over at each attempt, and a large one would never finish.
                _following = ResumeServingAsync();
                return;
            }

            throw new CommandException(ExitCode.TimedOut,
                $"volume {Name} was not ready within {s_serveLimit.TotalSeconds} s: " +
                await _local.ProblemAsync(),
                $"see 'qublk volume explain {Name}'");
        }

        if (!await IsReadyAsync(_local.Target!))
        {
            _following = ResumeServingAsync();
            return;
        }

        await DropIfOldAsync(_local.Target!);
        await _local.OpenAsync(_local.Target!);
        await StartFrontendsAsync();
        _attachment.Tell(EventKinds.Attached,
            $"volume {Name} is attached in epoch {_local.Target!.Epoch}{_frontends.Describe()}");
        _following = FollowAsync();
    }

    // This attach is never undone, because that would take the volume from its NVMe host.
    private async Task InheritHostAsync()
    {
        await AwaitReleaseAsync();
        _following = ResumeServingAsync();
        _ = await Polling.AskAsync(
            () => IsServed || _following.IsCompleted, isOver => !isOver, s_serveLimit, _host.Time);
    }

    // The read tells the former writer at once. If that releases the volume first, no lease must expire.
    private async Task AwaitReleaseAsync()
    {
        _ = await _host.AskAsync(_ending.Token);
        await Task.Delay(s_releasePause, _host.Time);
    }

    private async Task<bool> IsReadyAsync(ClusterVolumeTarget writer) =>
        writer.Served.IsCompleted && (_nvme is null || await _nvme.TryAdmitHostAsync(writer));

    private async Task JoinAsync()
    {
        _host.Run.KeepStandby(Name);
        var standby = new AttachmentRecord
        {
            Node = _host.Node.Value, Nonce = _host.Nonce, Epoch = 0, IsDevice = _request.IsDevice,
            Nbd = _request.Nbd, SecureNbd = _request.SecureNbd, IsReadOnly = _request.IsReadOnly,
            VhostUser = _request.VhostUser,
        };
        CommandAnswer answer = await _host.Metadata.ExecuteAsync(
            new ShareVolume(Name, standby, _host.Time.GetUtcNow().ToUnixTimeMilliseconds()).For(Id));
        if (answer.Status != CommandStatus.Done)
        {
            throw AttachmentRules.Refusal(answer);
        }

        // The start of a new device waits for its partition table, and reading that takes a turn.
        await _handover.StandByAsync();
        _standbyStart = StartFrontendsAsync();
        _following = FollowAsync();
        try
        {
            await _standbyStart.WaitAsync(s_serveLimit, _host.Time);
        }
        catch (TimeoutException)
        {
            throw new CommandException(ExitCode.TimedOut,
                $"volume {Name} was not shared: its new device could not be read within " +
                $"{s_serveLimit.TotalSeconds} s",
                $"see 'qublk volume explain {Name}'");
        }

        if (_attachment.Loss is { } why)
        {
            throw new CommandException(ExitCode.Busy, why);
        }

        _attachment.Tell(EventKinds.Shared, $"volume {Name} is shared with this node{_frontends.Describe()}");
    }

    private async Task ResumeServingAsync()
    {
        try
        {
            _ = await _attempts.TryAsync(ClaimAsync);
        }
        catch (OperationCanceledException) when (_ending.IsCancellationRequested)
        {
            return;
        }

        await FollowAsync();
    }

    // Returns when the volume is served or lost, or when this node has become its standby.
    private async Task ClaimAsync()
    {
        if (_attachment.IsRecorded && _attachment.Reason is null && _local.Target is null && _nvme is null)
        {
            await AwaitReleaseAsync();
        }

        Task<ClusterState> asked = _host.AskAsync(_ending.Token);
        if (_local.Target is null)
        {
            await _local.BeginAsync();
        }

        ClusterVolumeTarget volume = _local.Target!;
        while (!await IsReadyAsync(volume))
        {
            ClusterState state = _host.Metadata.State;
            if ((_attachment.Loss ??= _local.Loss ?? await LossInAsync(state)) is not null)
            {
                return;
            }

            if (state.Volume(Name)?.IsStandbyNode(_host.Node.Value) == true)
            {
                await StandByAsync();
                return;
            }

            await _follower.AllowAsync(volume, state);
            await Task.WhenAny(volume.Served, Task.Delay(s_attemptPause, _host.Time, _ending.Token));
            _ending.Token.ThrowIfCancellationRequested();
        }

        if ((_attachment.Loss ??= _attachment.LossIn(await asked)) is null)
        {
            await DropIfOldAsync(volume);
            await _local.OpenAsync(volume);
            await ResumeFrontendsAsync();
        }
    }

    private async Task ResumeFrontendsAsync()
    {
        _attempts.MayRepeat = true;
        await StartFrontendsAsync();
        _attachment.RecordResumption($"in epoch {_local.Target?.Epoch}{_frontends.Describe()}");
    }

    private async Task ResumeStandbyAsync()
    {
        await StandByAsync();
        await FollowAsync();
    }

    private async Task StandByAsync()
    {
        if (await _attempts.TryAsync(_handover.StandByAsync))
        {
            _standbyStart = _attempts.TryAsync(async () =>
            {
                await StartFrontendsAsync();
                _attachment.Tell(EventKinds.Resumed,
                    $"volume {Name} is shared with this node again{_frontends.Describe()}");
            });
        }
    }

    private async Task StartFrontendsAsync()
    {
        await _frontends.StartAsync(_local.Loop, _local.Limiter!, _local.Pool!);
        (IsServed, _attempts.Problem) = (true, null);
        _users.Want();
        StartHookIfDue();
    }

    // A device's users cache what they read. If another node has written since, resuming the device would
    // corrupt that data. The metadata cannot rule this out: it may have been restored to an older state.
    private async Task DropIfOldAsync(ClusterVolumeTarget volume)
    {
        if (!_frontends.HasLeftUsers && !_host.Run.IsStarted(Name))
        {
            return;
        }

        if (await _local.WhyOutdatedAsync(volume) is { } why)
        {
            _attachment.Tell(
                EventKinds.Outdated, $"{why}; its old device fails every request, and is removed");
            await _frontends.DropAsync();
            await _host.Hook.StopAsync(Name);
        }
    }

    // The hook may start a database, so it runs on the second node only when the first has left.
    private void StartHookIfDue(bool wasStarted = false)
    {
        VolumeRecord? volume = _host.Metadata.State.Volume(Name);
        bool isAlone = volume?.Sharing is null && _attachment.Stage == TurnStage.Serving;
        if (!_local.IsReleased && (isAlone || wasStarted || _host.Run.IsStarted(Name)))
        {
            _users.StartIfDue(volume);
        }
    }

    private async Task<string?> LossInAsync(ClusterState state)
    {
        string? loss = _attachment.LossIn(state);
        if (loss is null && (IsServed || _hasFormerUsers) && !_local.IsReleased)
        {
            loss = await Isolation.LookAsync(state, state.Volume(Name), _ending.Token);
            IsAbandoned = loss is not null;
        }

        return loss;
    }

    private async Task FollowAsync()
    {
        using var over = CancellationTokenSource.CreateLinkedTokenSource(_ending.Token);
        Task concerned = Task.CompletedTask;
        try
        {
            while (!over.IsCancellationRequested)
            {
                // Before the state is read, so that no change can fall between the two.
                concerned = concerned.IsCompleted
                    ? _host.UntilConcernedAsync(Name, _host.Metadata.State, over.Token) : concerned;
                ClusterState state = _host.Metadata.State;
                if (await LossInAsync(state) is { } why)
                {
                    await EndLostAsync(why);
                    return;
                }

                await Task.WhenAny(await StepAsync(state), concerned);
            }
        }
        catch (OperationCanceledException) when (over.IsCancellationRequested)
        {
        }
        finally
        {
            await over.CancelAsync();
        }
    }

    // Acts on the metadata. The task that it returns completes when the next look is due even without news.
    private async Task<Task> StepAsync(ClusterState state)
    {
        Task? turn = null;
        bool isPending = true;
        try
        {
            await _frontends.ReapDeviceAsync();
            if (_attempts.IsDue && !_local.IsReleased)
            {
                _ = await _attempts.TryAsync(ResumeFrontendsAsync);
            }

            if (state.Volume(Name) is { } volume)
            {
                await _local.FollowSettingsAsync(volume);
                if (Scrubber.State is not { IsRunning: true })
                {
                    await _handover.RestartIfDueAsync(volume);
                }

                turn = await _handover.TakeTurnsAsync(volume);
                StartHookIfDue();
                isPending = turn is { IsCompleted: true } ||
                    await _follower.ReconcileAsync(volume, state) || Isolation.IsAlert;
            }
        }
        catch (Exception failure) when (
            failure is InvalidOperationException or IOException or CommandException)
        {
            VolumeLog.Warned(_host.Log, Name, failure.Message);
        }

        var pause = Task.Delay(isPending ? s_pendingPause : s_restPause, _host.Time, _ending.Token);
        return turn is null ? pause : Task.WhenAny(turn, pause);
    }

    private async Task EndLostAsync(string why)
    {
        _nvme?.OnLost(why);
        HasLeftInOrder = !IsAbandoned && _host.Metadata.State.ServiceOf(Name) is { HasLeftInOrder: true };
        if (HasLeftInOrder)
        {
            _attachment.Tell(EventKinds.Detached, $"volume {Name} has left this node with its service");
        }
        else if (_nvme is null)
        {
            _attachment.Tell(EventKinds.Lost, $"{why}; its device here fails every request, and is removed");
        }

        _attachment.Loss ??= why;
        await EndAsync(isForced: true);
        await _frontends.DropAsync();
        await _host.Hook.StopAsync(Name);
        if (_nvme is not null)
        {
            await _nvme.RestartAsync();
        }
    }
}
