using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;
using Ublk.Wire;

namespace Ublk.Node.Volumes;

/// <summary>Runs the scrubs of an attached volume, and says what they find.</summary>
internal sealed class VolumeScrubber(VolumeServices host, AttachmentState attachment, LocalWriter local)
{
    private volatile bool _isStopped;

    /// <summary>The running or the last scrub; null before the first.</summary>
    public ScrubState? State { get; private set; }

    private string Name => attachment.Name;

    /// <summary>Begins to compare all replicas.</summary>
    /// <exception cref="InvalidOperationException">
    /// A scrub is already running, or the volume is not served.
    /// </exception>
    public void Start()
    {
        if (State is { IsRunning: true } || local.Target is not { } volume)
        {
            throw new InvalidOperationException(
                $"a scrub of volume {Name} is already running, or the volume is not served");
        }

        DateTimeOffset now = host.Time.GetUtcNow();
        ScrubState begun = (State ?? new ScrubState { IsRunning = true, BeganAt = now }) with
        {
            IsRunning = true, BeganAt = now, Result = null,
        };
        (State, _isStopped) = (begun, false);
        Background.Start($"scrub of volume {Name}", ScrubAsync(volume, begun));
    }

    public void Stop() => _isStopped = true;

    public void Forget() => State = State is { IsRunning: true } ? State : null;

    private async Task ScrubAsync(ClusterVolumeTarget volume, ScrubState begun)
    {
        ScrubState ended = begun with { IsRunning = false };
        VolumeRecord? before = host.Metadata.State.Volume(Name);
        long? first = null;
        try
        {
            ScrubOptions options = OptionsFor(before) with { IsStopped = () => _isStopped };
            ScrubReport report = await volume.ScrubAsync(options, difference =>
            {
                first ??= difference.OffsetBytes;
                attachment.Tell(EventKinds.ScrubDifference, local.Describe(difference));
            });
            ended = ended with
            {
                IsClean = report is { IsBrokenOff: false, BlocksNotRepaired: 0, RegionsNotCompared: 0 },
                Result = Describe(report),
                RegionsNotCompared = report.RegionsNotCompared,
                BlocksRepaired = report.BlocksRepaired,
                BlocksNotRepaired = report.BlocksNotRepaired,
                IsBrokenOff = report.IsBrokenOff,
                FirstDifferenceBytes = first,
            };
            await StoreAsync(before, ended, isComplete: ended.IsClean && report.Absent.IsEmpty);
        }
        catch (InvalidOperationException refused)
        {
            ended = ended with { Result = refused.Message, IsClean = false, IsBrokenOff = true };
        }
        catch (Exception failure)
        {
            // Otherwise the scrub would count as running for ever.
            State = ended with { Result = failure.Message, IsClean = false, IsBrokenOff = true };
            throw;
        }

        State = ended;
        attachment.Tell(EventKinds.Scrubbed, $"scrub of volume {Name}: {ended.Result}");
        if (first is not null && !DrillVolume.Is(host.Metadata.State.Volume(Name)))
        {
            attachment.Tell(
                ended.BlocksNotRepaired > 0 ? EventKinds.ScrubNotRepaired : EventKinds.ScrubRepaired,
                $"a scrub found corrupt data in volume {Name}: {ended.Result}; see 'qublk volume explain " +
                $"{Name}'");
        }
    }

    // With checksums, a replica knows by itself which of its blocks are damaged.
    private static ScrubOptions OptionsFor(VolumeRecord? volume)
    {
        ReplicaMask Where(Func<uint, bool> holds) =>
            volume!.Replicas.Aggregate(default(ReplicaMask), (all, one) => all.Set(one.Place, holds(one.Id)));
        return volume is not { HasChecksums: false } ? new() : new()
        {
            Suspects = Where(replica => volume.DamageOf(replica) is not null),
            Copies = Where(volume.MayHaveCopiedDamage),
        };
    }

    // A replica that was not compared may have the only correct data. A snapshot may have found damage behind
    // the scrub; what checksums have found is reported again by its node for as long as it is true.
    private async Task StoreAsync(VolumeRecord? before, ScrubState ended, bool isComplete)
    {
        if (before is null || host.Metadata.State.VolumeWithId(before.Id) is not { } now)
        {
            return;
        }

        if (ended.Finding() is { } found)
        {
            await host.Metadata.ReportDamageAsync(host.Log, now, [found], []);
        }
        else if (isComplete && before.Wanted is null && now.Wanted is null)
        {
            IEnumerable<DamageRecord> outdated = (now.HasChecksums ? now : before).Damage ?? [];
            await host.Metadata.ReportDamageAsync(
                host.Log, now, [], outdated.Where(one => one.Snapshot is null));
        }
    }

    private string Describe(ScrubReport report)
    {
        ClusterState state = host.Metadata.State;
        bool hasChecksums = state.Volume(Name)?.HasChecksums == true;
        string[] absent = [.. local.Replicas.Where(one => report.Absent.Has(one.Place))
            .Select(one => $"replica {one.Id} on node {state.Node(one.Node)?.Name}")];
        string?[] parts =
        [
            $"compared {report.RegionsCompared} MiB" +
                (report.BlocksRepaired + report.BlocksNotRepaired == 0 ? " and found no difference" : ""),
            report.RegionsNotCompared == 0 ? null : $"left out {report.RegionsNotCompared} MiB, where " +
                "fewer than two replicas were in sync or writes did not pause",
            absent.Length == 0 ? null : $"did not compare all of {Phrase.And(absent)}",
            report.BlocksRepaired == 0 ? null : $"repaired {4 * report.BlocksRepaired} KiB" + (hasChecksums
                ? "" : " by majority, in which a rebuilt replica only repeats the vote of its source"),
            report.BlocksNotRepaired == 0 ? null : $"could not repair {4 * report.BlocksNotRepaired} KiB",
            report.IsBrokenOff ? "was interrupted" : null,
        ];
        return string.Join("; ", parts.OfType<string>());
    }
}
