using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots;

namespace Ublk.Node.Standbys;

/// <summary>Creates, changes, promotes and deletes standbys.</summary>
internal sealed class StandbyService(
    ClusterOperations operations, SnapshotService snapshots, TimeProvider time)
{
    private readonly ClusterAccess _cluster = operations.Cluster;

    public void Map(AdminRoutes routes)
    {
        routes.Map(StandbyApi.Standbys, call => ListAsync(call.Ended));
        routes.Map(StandbyApi.CreateStandby, (call, request) => CreateAsync(request, call.Ended));
        routes.Map(StandbyApi.SetStandby, (call, settings) => SetAsync(call.Volume, settings, call.Ended));
        routes.Map(
            StandbyApi.PromoteStandby, (call, request) => PromoteAsync(call.Volume, request, call.Ended));
        routes.Map(StandbyApi.CancelSwitch, call => CancelSwitchAsync(call.Volume, call.Ended));
        routes.Map(StandbyApi.DeleteStandby, call => DeleteAsync(call.Volume, call.Ended));
    }

    /// <exception cref="CommandException">The volume does not exist, or is no standby.</exception>
    public static StandbyRecord StandbyIn(ClusterState state, string volume) =>
        state.StandbyOf(state.Volume(volume)?.Id) ?? throw StandbyApi.NotFound(volume);

    private static ChangeStandby? SwitchOf(StandbyRecord standby, string volume)
    {
        if (standby.IsFirstCopy())
        {
            throw new CommandException(ExitCode.Busy, StandbyRules.NoPoint(volume));
        }

        return standby.IsSwitching ? null : new(standby.Id, standby.Version) { Switches = true };
    }

    private static string ReasonOf(StandbyRecord standby, string volume)
    {
        string source = StandbyRules.MayBeDemoted(standby.Members.Select(member => member.SourceName));
        return standby.Trouble switch
        {
            null => $"the switch has failed or was called off. {source}",
            { WhyNoSwitch: StandbyRules.CalledOff } => $"{StandbyRules.CalledOff}. {source}",
            { WhyNoSwitch: { } refusal } => refusal,
            { Reason: Reasons.Demoted, Failure: { } failure } => failure,
            { Failure: var failure } => $"{failure}. If the source is lost, take the newest point: " +
                $"qublk standby promote {volume} --force",
        };
    }

    private async Task<IReadOnlyList<StandbyView>> ListAsync(CancellationToken ended)
    {
        (ClusterState state, _) = await _cluster.NewestAsync(ended);
        return [.. state.Standbys.Select(standby => StandbyView.Of(standby, state, time.GetUtcNow()))
            .OrderBy(view => view.Volumes[0], StringComparer.Ordinal)];
    }

    private async Task<StandbyView> CreateAsync(StandbyRequest request, CancellationToken ended)
    {
        StandbyRecord standby =
            await new StandbyCreation(operations, snapshots, request, time).RunAsync(ended);
        string name = request.Volumes[0];
        Tell(name, EventKinds.StandbyCreated, $"standby {name} follows cluster {standby.SourceCluster}");
        if (standby.Diverged is { } kept)
        {
            Tell(name, EventKinds.StandbyDiverged,
                $"standby {name} may have had writes that its source lacks; snapshot {kept} keeps them");
        }

        // As it began, so that a client can wait for what the first round changes.
        return StandbyView.Of(standby, _cluster.Metadata.State, time.GetUtcNow());
    }

    private async Task<StandbyView> SetAsync(string volume, StandbySettings settings, CancellationToken ended)
    {
        if (settings.Access is { } access)
        {
            StandbyRecord standby = StandbyIn(await _cluster.Metadata.ReadAsync(ended), volume);
            using SourceCluster source = _cluster.Host.Connect(AccessFile.CheckedForStandby(access));
            IReadOnlyList<SourceView> offered =
                await source.CallAsync(SourceApi.Sources, Nothing.Value, ended);
            if (standby.Members.FirstOrDefault(one => offered.All(its => its.Id != one.Source)) is { } denied)
            {
                throw new CommandException(ExitCode.NoPermission,
                    $"nothing was changed: that access may not read the volume {denied.SourceName} that " +
                    "this standby follows");
            }
        }

        await UpdateAsync(
            volume,
            standby => settings.ApplyTo(standby.Policy) is var policy && policy == standby.Policy &&
                settings.Access is null ? null
                : new ChangeStandby(standby.Id, standby.Version)
                {
                    Policy = policy, Access = settings.Access,
                },
            ended);
        return ViewOf(volume);
    }

    private async Task<PromotionView> PromoteAsync(
        string volume, PromotionRequest request, CancellationToken ended)
    {
        if ((await _cluster.Metadata.ReadAsync(ended)).Volume(volume) is { Role: SiteRole.Demoted } demoted)
        {
            _ = await _cluster.ExecuteAsync(
                request.IsForced ? new DemoteVolumes([demoted.Id], IsDemoted: false)
                    : throw new CommandException(ExitCode.Busy, StandbyRules.Demoted(volume)),
                ended);
            Tell(volume, EventKinds.StandbyPromoted, $"volume {volume} is writable again");
            return new PromotionView([volume]);
        }

        StandbyRecord standby = request.IsForced ? await ForceAsync(volume, ended)
            : await UpdateAsync(volume, now => SwitchOf(now, volume), ended);
        if (standby.Point!.IsFallback)
        {
            return await FallBackAsync(volume, standby, ended);
        }

        VolumeRecord[] volumes = await PromotedAsync(volume, standby, ended);
        if (!request.IsForced && volumes[0].Common!.AtMs == standby.Point.AtMs)
        {
            throw new CommandException(ExitCode.Busy,
                $"standby {volume} was promoted by force meanwhile, without the last writes of its source");
        }

        var view = new PromotionView(
            [.. volumes.Select(one => one.Name)],
            DateTimeOffset.FromUnixTimeMilliseconds(volumes[0].Common!.AtMs));
        Tell(volume, EventKinds.StandbyPromoted,
            $"standby {volume} was promoted{(request.IsForced ? " by force" : "")}, with the data of " +
            $"{view.PointAt:u}");
        return await FinishAsync(view, volumes, ended);
    }

    private async Task<StandbyRecord> ForceAsync(string volume, CancellationToken ended)
    {
        StandbyRecord? standby = null;
        await _cluster.UpdateAsync(
            state => Task.FromResult<ClusterCommand?>(PromotionOf(standby = StandbyIn(state, volume), state)),
            ended);
        return standby!;
    }

    private static PromoteStandby PromotionOf(StandbyRecord standby, ClusterState state)
    {
        PromoteStandby promotion = standby.Promotion(state);
        VolumeRecord[] empty = Array.FindAll(standby.VolumesIn(state), standby.HasNothingFor);
        if (empty is [] || standby.WholeStateIn(state) is null)
        {
            return promotion;
        }

        if (Array.Find(empty, one => one.Policies.IsProtected) is { Name: var name })
        {
            throw new CommandException(ExitCode.Busy,
                $"nothing was promoted: volume {name} has no contents yet and would be deleted, but is " +
                "protected",
                $"allow it with: qublk volume set {name} --protection off")
            {
                Reason = Reasons.Protected,
            };
        }

        return promotion with { AbandonsEmpty = true };
    }

    // The volumes that were made for this standby never had whole contents, and must not seem to have them.
    private async Task<PromotionView> FallBackAsync(
        string volume, StandbyRecord standby, CancellationToken ended)
    {
        VolumeRecord[] all = [.. standby.VolumesIn(_cluster.Metadata.State).OfType<VolumeRecord>()];
        VolumeRecord[] old = [.. all.Where(one => !standby.HasNothingFor(one))];
        Tell(volume, EventKinds.StandbyPromoted,
            $"standby {volume} was promoted by force, with what it held before it began to follow");
        PromotionView view = await FinishAsync(new([.. old.Select(one => one.Name)]), old, ended);
        List<string> problems = [];
        foreach (VolumeRecord empty in all.Except(old))
        {
            try
            {
                await _cluster.ReleaseAsync(empty.Name, CancellationToken.None);
                await operations.Volumes.DeleteVolumeAsync(empty, CancellationToken.None);
            }
            catch (CommandException failure)
            {
                problems.Add($"volume {empty.Name} has no contents, and is not deleted yet " +
                    $"({failure.Message}); delete it with 'qublk volume delete {empty.Name}'");
                Tell(empty.Name, EventKinds.StandbyFailed, problems[^1]);
            }
        }

        if (problems.Count > 0)
        {
            string job = view.Job is { } begun ? $" (wait for it with 'qublk job {begun.Id}')" : "";
            throw new CommandException(ExitCode.Failure,
                $"promoted {Phrase.And(view.Volumes)}{job}, but {string.Join("; ", problems)}");
        }

        return view;
    }

    private async Task<PromotionView> FinishAsync(
        PromotionView view, VolumeRecord[] volumes, CancellationToken ended)
    {
        if (volumes.Any(one => one.Restore is not null))
        {
            return view with
            {
                Job = await operations.Jobs.BeginAsync(JobRecord.Restore(volumes), CancellationToken.None),
            };
        }

        // The leader ends a writer that stays.
        await Task.WhenAll(volumes.Select(one => _cluster.ReleaseAsync(one.Name, ended)))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return view;
    }

    // The leader does a planned switch, because only voters have the access.
    private async Task<VolumeRecord[]> PromotedAsync(
        string volume, StandbyRecord standby, CancellationToken ended)
    {
        ClusterState state = _cluster.Metadata.State;
        while (state.StandbyOf(standby.Members[0].Volume) is { } now)
        {
            if (!now.IsSwitching)
            {
                throw new CommandException(ExitCode.Failure,
                    $"standby {volume} was not promoted, and goes on following: {ReasonOf(now, volume)}");
            }

            state = await _cluster.Metadata.ChangedAsync(state.Revision, ended);
        }

        VolumeRecord[] volumes = standby.VolumesIn(state);
        return volumes.All(one => one?.Common is not null) ? volumes
            : throw new CommandException(ExitCode.NotFound, $"standby {volume} was deleted meanwhile");
    }

    // This and the round's promotion both name the standby's version, so only one of them takes effect.
    private async Task<CancelledSwitch> CancelSwitchAsync(string volume, CancellationToken ended)
    {
        StandbyRecord before = await UpdateAsync(
            volume, now => now.IsSwitching ? now.GiveUpSwitch(StandbyRules.CalledOff) : null, ended);
        StandbyView view = ViewOf(volume);
        return new CancelledSwitch(view.Volumes, view.Sources, before.IsSwitching);
    }

    private async Task DeleteAsync(string volume, CancellationToken ended)
    {
        StandbyRecord standby =
            await UpdateAsync(volume, now => new AbandonStandby(now.Id, now.Version), ended);
        await Task.WhenAll(standby.VolumesIn(_cluster.Metadata.State).OfType<VolumeRecord>()
            .Select(one => operations.Volumes.DeleteVolumeAsync(one, CancellationToken.None)));
    }

    // Returns the record on which the command was based.
    private async Task<StandbyRecord> UpdateAsync(
        string volume, Func<StandbyRecord, ClusterCommand?> decide, CancellationToken ended)
    {
        StandbyRecord? standby = null;
        await _cluster.UpdateAsync(
            state => Task.FromResult(decide(standby = StandbyIn(state, volume))), ended);
        return standby!;
    }

    private StandbyView ViewOf(string volume)
    {
        ClusterState state = _cluster.Metadata.State;
        return StandbyView.Of(StandbyIn(state, volume), state, time.GetUtcNow());
    }

    private void Tell(string volume, EventKind kind, string text) =>
        _cluster.Tell(volume, kind, text);
}
