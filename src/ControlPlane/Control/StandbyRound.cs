using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>What a volume has received in one round.</summary>
/// <param name="OwnMark">The moment after the last write, in the volume's history.</param>
/// <param name="IsChanged">Whether it may differ from the point before.</param>
internal sealed record PullResult(string OwnMark, bool IsChanged, long ReceivedBytes);

/// <summary>The two clusters, as one round uses them. A call that fails throws.</summary>
internal interface IStandbySites
{
    /// <summary>This cluster's metadata, with all that the round has changed.</summary>
    ClusterState State { get; }

    long NowMs { get; }

    /// <summary>Returns the revision after a command.</summary>
    Task<ulong> ExecuteAsync(ClusterCommand command);

    Task TakePointAsync(IReadOnlyList<VolumeRecord> volumes, string name);

    /// <summary>Deletes a snapshot, unless it is in use.</summary>
    Task ExpireAsync(VolumeRecord volume, string name);

    /// <summary>The volumes that the source cluster offers now.</summary>
    Task<IReadOnlyList<SourceView>> SourcesAsync();

    Task DemoteSourcesAsync(SourceRequest request);

    /// <summary>Whether the sources hold just what they held at some cuts; null if that is unknown.</summary>
    Task<bool?> AreUnchangedAsync(IReadOnlyList<ReadingView> cuts);

    /// <summary>Whether a source has lost writes that its standby has received.</summary>
    Task<bool> HaveLostAsync(IReadOnlyList<ReadingView> cuts);

    /// <summary>Cuts the sources at one moment, and keeps the cuts while they are used.</summary>
    Task WithCutsAsync(Func<IReadOnlyList<ReadingView>, Task> use);

    /// <summary>Makes a volume as large as a cut, and gives it those bytes, durably.</summary>
    /// <param name="round">The standby's version; nothing is written once it has another.</param>
    Task<PullResult> PullAsync(VolumeRecord volume, ReadingView cut, ulong round);
}

/// <summary>
/// One round of a standby. It may end at any step, or run beside a later one: each command names the version
/// that the one before has left, and the next round begins with what the metadata says.
/// </summary>
internal sealed class StandbyRound(StandbyRecord standby, IStandbySites sites)
{
    /// <summary>The standby's version, as this round has left it.</summary>
    public ulong Version { get; private set; } = standby.Version;

    /// <summary>Called when the newest point is kept, because a source has lost writes.</summary>
    public Action? OnKept { get; init; }

    public async Task RunAsync()
    {
        await KeepPointAsync();
        _ = await SourcesAsync();
        if (standby.IsSwitching)
        {
            await DemoteAsync();
        }

        // Before the cut is asked for, so that the age is never too low, and no two clocks are compared.
        long atMs = sites.NowMs;
        await sites.WithCutsAsync(cuts => ReceiveAsync(cuts, atMs));
        if (!standby.IsSwitching)
        {
            await KeepPointAsync();
        }
    }

    private async Task ReceiveAsync(IReadOnlyList<ReadingView> cuts, long atMs)
    {
        if (!cuts.Select(cut => $"{SnapshotRules.Mark(cut.Mark).Volume}")
            .SequenceEqual(standby.Members.Select(member => member.Source), StringComparer.Ordinal))
        {
            throw new CommandException(ExitCode.Failure, "the source has cut the wrong volumes");
        }

        // The standby may have the only copy of those writes.
        bool keepsPoint = sites.State.Level >= ClusterRules.Level && standby.Point is { IsFallback: false } &&
            standby.Diverged != standby.Point.Name && await sites.HaveLostAsync(cuts);
        Version = await sites.ExecuteAsync(new BeginRound(standby.Id, Version) { KeepsPoint = keepsPoint });
        if (keepsPoint)
        {
            OnKept?.Invoke();
        }

        List<PullResult> results = [];
        foreach ((VolumeRecord volume, ReadingView cut) in Volumes().Zip(cuts))
        {
            results.Add(await sites.PullAsync(volume, cut, Version));
        }

        bool isLast = standby.IsSwitching && await ConfirmAsync(cuts);
        string name = !standby.IsFirstCopy() && !results.Exists(one => one.IsChanged) ? standby.Point!.Name
            : StandbyRules.PointName(atMs, Volumes(), standby.Point?.Name);
        Version = await sites.ExecuteAsync(new EndRound(
            standby.Id, Version, new StandbyPoint(name, atMs, results.Sum(one => one.ReceivedBytes)),
            [.. results.Zip(cuts, (result, cut) => new CommonPoint(atMs, result.OwnMark, cut.Mark))]));
        if (isLast)
        {
            _ = await sites.ExecuteAsync(new PromoteStandby(standby.Id, Version, []));
        }
    }

    // The source's operator can make it writable again at any time, and the last round may have been long.
    // Returns false if another round is needed: a replica that was away at the cuts knows no changes since.
    private async Task<bool> ConfirmAsync(IReadOnlyList<ReadingView> cuts)
    {
        await RequireDemotedAsync();
        bool? areUnchanged = await sites.AreUnchangedAsync(cuts);
        if (areUnchanged == false)
        {
            throw new CommandException(ExitCode.Busy, "its source may have been written during the switch");
        }

        // That has taken a cut, which may last for seconds.
        await RequireDemotedAsync();
        return areUnchanged == true;
    }

    private async Task RequireDemotedAsync()
    {
        SourceView[] sources = await SourcesAsync();
        if (Array.Find(sources, source => source.IsDemoted != true) is { } writable)
        {
            throw new CommandException(ExitCode.Busy,
                $"in the source cluster: volume {writable.Name} was made writable again during the switch");
        }
    }

    // A source that is missing here is refused by the cut.
    private async Task<SourceView[]> SourcesAsync()
    {
        List<SourceView> sources = [];
        foreach (SourceView source in await sites.SourcesAsync())
        {
            if (standby.Members.FirstOrDefault(one => one.Source == source.Id) is { } member)
            {
                source.RequireNoSuccessorBut(member.Volume);
                sources.Add(source);
            }
        }

        return [.. sources];
    }

    private Task DemoteAsync() =>
        sites.DemoteSourcesAsync(new([.. standby.Members.Select(member => member.Source)])
        {
            Successors = [.. standby.Members.Select(member => member.Volume)],
        });

    // Old points go first, because a new one may need their room.
    private async Task KeepPointAsync()
    {
        await ExpireAsync();
        if (Current(out ClusterState state) is { IsReceiving: false, Point.Name: var name } &&
            Array.FindAll(Volumes(), one => one.Snapshot(name)?.IsSafe(state, one) != true) is [_, ..] bare)
        {
            await sites.TakePointAsync(bare, name);
            await ExpireAsync();
        }
    }

    private async Task ExpireAsync()
    {
        StandbyRecord now = Current(out ClusterState state);
        foreach (VolumeRecord volume in now.VolumesIn(state))
        {
            foreach (SnapshotRecord point in now.Expired(volume, state))
            {
                await sites.ExpireAsync(volume, point.Name);
            }
        }
    }

    private VolumeRecord[] Volumes() => Current(out ClusterState state).VolumesIn(state);

    private StandbyRecord Current(out ClusterState state) =>
        (state = sites.State).StandbyOf(standby.Members[0].Volume) is { } now && now.Version == Version ? now
        : throw new CommandException(ExitCode.Busy, "the standby has changed meanwhile");
}
