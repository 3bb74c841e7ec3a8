using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots;

namespace Ublk.Node.Standbys;

/// <summary>
/// Makes one standby, of new volumes or of those that were the source's other side before. A failure takes
/// back what was done.
/// </summary>
internal sealed class StandbyCreation(
    ClusterOperations operations, SnapshotService snapshots, StandbyRequest request, TimeProvider time)
{
    private readonly ClusterAccess _cluster = operations.Cluster;
    private readonly List<VolumeRecord> _created = [];

    private ClusterState State => _cluster.Metadata.State;

    public async Task<StandbyRecord> RunAsync(CancellationToken ended)
    {
        _ = await _cluster.Metadata.ReadAsync(ended);
        using SourceCluster source = _cluster.Host.Connect(AccessFile.CheckedForStandby(request.Access!));
        IReadOnlyList<SourceView> offered = await source.CallAsync(SourceApi.Sources, Nothing.Value, ended);
        Member[] members = [.. request.Volumes.Zip(
            request.Sources ?? request.Volumes, (name, other) => MemberOf(name, SourceIn(offered, other)))];
        Array.ForEach(members, member => member.Source.RequireNoSuccessorBut(member.Old?.Id));
        VolumeRecord[] old = [.. members.Select(member => member.Old).OfType<VolumeRecord>()];
        await RequireEncryptedAsync(members, ended);
        string[] writable = [.. old.Where(one => one.Role == SiteRole.Primary).Select(one => one.Id)];

        // From here on, an operator who stops waiting must not leave it half done.
        ended.ThrowIfCancellationRequested();
        await SetDemotedAsync(writable, isDemoted: true);
        try
        {
            return await BeginAsync(members, old, source);
        }
        catch
        {
            await Task.WhenAll([
                SetDemotedAsync(writable, isDemoted: false),
                .. _created.Select(one => operations.Volumes.DeleteVolumeAsync(one, CancellationToken.None))])
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
    }

    private static SourceView SourceIn(IReadOnlyList<SourceView> offered, string name) =>
        offered.FirstOrDefault(one => one.Name == name) switch
        {
            null => throw new CommandException(ExitCode.NotFound,
                $"the source cluster has no volume {name} that this access may read; it offers " +
                Phrase.And(offered.Select(one => one.Name))),
            { Problem: { } problem } =>
                throw new CommandException(ExitCode.Busy, $"in the source cluster: {problem}"),
            var found => found,
        };

    // Either side may have been the standby, or both in turn.
    private static CommonPoint? CommonOf(VolumeRecord volume, SourceView source) => new[]
    {
        volume.Common,
        source.Common is { } theirs ? new(theirs.AtMs, theirs.OtherMark, theirs.OwnMark) : null,
    }.OfType<CommonPoint>().Where(common => $"{SnapshotRules.Mark(common.OwnMark).Volume}" == volume.Id &&
        $"{SnapshotRules.Mark(common.OtherMark).Volume}" == source.Id).MaxBy(common => common.AtMs);

    private Member MemberOf(string name, SourceView source) => State.Volume(name) switch
    {
        { IsPaused: true } => throw PauseRules.Refusal(name),
        null or { Filling: StandbyRules.Filling } => new Member(name, source, null, null),
        { Role: SiteRole.Standby } => throw new CommandException(
            ExitCode.Busy, $"standby {name} already exists", "see 'qublk standby list'")
        {
            Reason = Reasons.Exists,
        },
        var volume when CommonOf(volume, source) is { } common => volume.Attachment is { IsTemporary: false }
            ? throw new CommandException(ExitCode.Busy,
                $"volume {name} is attached",
                $"stop its users, and detach it first: qublk volume detach {name}")
            {
                Reason = Reasons.Attached,
            }
            : new Member(name, source, volume, common),
        _ => throw new CommandException(ExitCode.Busy,
            $"volume {name} already exists, and has no point in common with volume {source.Name} of the " +
            "source cluster",
            $"give the standby another name, and add --source {source.Name}")
        {
            Reason = Reasons.Exists,
        },
    };

    // A new volume gets that check when its disks are chosen.
    private async Task RequireEncryptedAsync(Member[] members, CancellationToken ended)
    {
        IReadOnlyList<NodeCapacity>? rooms = null;
        foreach (Member member in members.Where(one => one is { Source.IsEncrypted: true, Old: { } old } &&
            !DiskChoice.IsPlainClass(old.Policies.Class)))
        {
            rooms ??= (await _cluster.ReadAsync(ended)).Rooms;
            if (!DiskChoice.IsEncrypted(rooms, member.Old!))
            {
                throw new CommandException(ExitCode.Busy,
                    $"the source is on encrypted disks, but volume {member.Name} is not",
                    "encrypt its disks; or give them the class with 'qublk disk add PATH --class plain', " +
                    $"and run: qublk volume set {member.Name} --class plain");
            }
        }
    }

    private async Task<StandbyRecord> BeginAsync(Member[] members, VolumeRecord[] old, SourceCluster source)
    {
        List<StandbyMember> made = [];
        foreach (Member member in members)
        {
            made.Add(new((member.Old ?? await CreateAsync(member)).Id, member.Source.Id, member.Source.Name));
        }

        await RequireFitAsync(made, source);
        bool hasDiverged = (await Task.WhenAll(members.Select(HasDivergedAsync))).Contains(true);
        string? diverged = hasDiverged ? await KeepAsync(old) : null;
        CommonPoint?[] common = [.. members.Select(member => member.Common)];
        var standby = new StandbyRecord
        {
            Id = HexIds.NextText(), Members = made, Access = request.Access!, SourceCluster = source.Id,
            Policy = request.ApplyTo(new()), Diverged = diverged,
            Point = StandbyRules.FirstPoint(old, common, diverged, time.GetUtcNow()),
        };
        _ = await _cluster.ExecuteAsync(new BeginStandby(standby, common), CancellationToken.None);
        return standby;
    }

    private async Task<VolumeRecord> CreateAsync(Member member)
    {
        // What an interrupted creation or deletion has left.
        if (State.Volume(member.Name) is { Filling: StandbyRules.Filling } left)
        {
            await operations.Volumes.DeleteVolumeAsync(left, CancellationToken.None);
        }

        SourceView source = member.Source;
        VolumeView view = await operations.Volumes.CreateVolumeAsync(
            RequestRules.Checked(new VolumeRequest
            {
                Name = member.Name, SizeBytes = source.SizeBytes, BlockBytes = source.BlockBytes,
                HasChecksums = source.HasChecksums, Acknowledges = source.Acknowledges,
                OnQuorumLoss = source.OnQuorumLoss, Failover = source.Failover, Replicas = request.Replicas,
                Class = request.Class, AllowsDegraded = true, Filling = StandbyRules.Filling,
                WasEncrypted = source.IsEncrypted,
            }),
            CancellationToken.None);
        _created.Add(State.VolumeWithId(view.Id) ??
            throw new CommandException(ExitCode.NotFound, $"volume {view.Name} was deleted meanwhile"));
        return _created[^1];
    }

    // Without a snapshot of its first point, a standby begins no second round.
    private async Task RequireFitAsync(List<StandbyMember> members, SourceCluster source)
    {
        ObservedCluster observed = await _cluster.ReadAsync(CancellationToken.None);
        foreach (StandbyMember member in members)
        {
            if (observed.State.VolumeWithId(member.Volume) is { } volume &&
                new FullCopies(volume, observed) is var copies &&
                copies.Of(volume.Configuration.SizeBytes) is { Count: 0 } &&
                copies.Of(await DataBytesAsync(member, source)) is { Count: 0 } fit)
            {
                throw copies.Refusal(fit);
            }
        }
    }

    private async Task<long> DataBytesAsync(StandbyMember member, SourceCluster source)
    {
        IReadOnlyList<ReadingView> cuts = await source.CallAsync(
            SourceApi.CutSources, new SourceRequest([member.Source]), CancellationToken.None);
        await using var reading = new SnapshotReading(source.Client, cuts[0], time);
        return (await reading.DataAsync(CancellationToken.None)).Sum(range => range.LengthBytes);
    }

    private async Task<bool> HasDivergedAsync(Member member)
    {
        if (member.Common is not { } common)
        {
            return false;
        }

        ReadingView now = await snapshots.OpenReadingAsync(
            new ReadingRequest { Volume = member.Name, Local = true }, CancellationToken.None);
        RangePage changed = await snapshots.RangesAsync(now.Id, new(common.OwnMark), CancellationToken.None);
        await snapshots.CloseReadingAsync(now.Id, CancellationToken.None);
        return changed is not { IsKnown: true, Ranges: [] };
    }

    private async Task<string> KeepAsync(VolumeRecord[] old)
    {
        string name = SnapshotRecord.FreeName(
            "diverged", time.GetUtcNow(), taken => old.Any(volume => volume.Snapshot(taken) is not null));
        string stays = $"volume {old[0].Name} stays as it is: it may have writes that the source lacks, and";
        IReadOnlyList<SnapshotView> kept;
        try
        {
            kept = await snapshots.CreateUnusedAsync(
                new() { Volumes = [.. old.Select(one => one.Name)], Name = name }, CancellationToken.None);
        }
        catch (CommandException failure)
        {
            throw new CommandException(failure.Code, $"{stays} they cannot be kept: {failure.Message}");
        }

        if (old.Any(one => _cluster.Metadata.State.VolumeWithId(one.Id)?.Snapshot(name) is null))
        {
            throw new CommandException(ExitCode.Busy,
                $"{stays} the metadata has not recorded snapshot {name}", "repeat the command");
        }

        return kept.All(one => one.State == SnapshotState.Safe) ? name : throw new CommandException(
            ExitCode.Busy,
            $"{stays} too few replicas have space for snapshot {name}",
            "free some space, and repeat the command");
    }

    private async Task SetDemotedAsync(string[] volumes, bool isDemoted)
    {
        if (volumes.Length > 0)
        {
            _ = await _cluster.ExecuteAsync(new DemoteVolumes(volumes, isDemoted), CancellationToken.None);
        }
    }

    /// <param name="Old">The volume that is to follow; null for a new one.</param>
    private sealed record Member(string Name, SourceView Source, VolumeRecord? Old, CommonPoint? Common);
}
