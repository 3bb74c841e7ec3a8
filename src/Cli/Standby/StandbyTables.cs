using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Standby;

/// <summary>Prints standbys as text.</summary>
internal static class StandbyTables
{
    public static string NameOf(StandbyView standby) => string.Join(',', standby.Volumes);

    /// <summary>What it holds, as the end of a sentence.</summary>
    public static string DataOf(StandbyView standby) => standby.AgeSeconds is { } age
        ? $"the data of {standby.PointAt:u}, {Durations.Format((long)age)} old" : "no recovery point";

    public static void List(IReadOnlyList<StandbyView> standbys, Output output)
    {
        if (standbys.Count == 0)
        {
            output.Say("no standbys; create one with 'qublk standby create VOLUME --from ACCESS'");
            return;
        }

        output.Table(
            ["STANDBY", "STATE", "AGE", "DATA OF", "EVERY", "LAST ROUND", "LIMIT"],
            standbys.Select(standby => new[]
            {
                NameOf(standby),
                StateOf(standby),
                standby.AgeSeconds is { } age ? Durations.Format((long)age) : "-",
                standby.PointAt is { } at ? $"{at:u}" : "-", Durations.Format(standby.EverySeconds),
                standby.ReceivedBytes is { } bytes ? Sizes.Format(bytes) : "-",
                standby.LimitBytesPerSecond is > 0 and long limit ? $"{Sizes.Format(limit)}/s" : "-",
            }));
        foreach (StandbyView standby in standbys.Where(one => one.Problem is not null))
        {
            output.Say($"the last round of standby {NameOf(standby)} failed: {standby.Problem}");
        }

        Switches(standbys, output);
    }

    /// <summary>The standbys of some volumes, each group once.</summary>
    public static StandbyView[] Among(IEnumerable<VolumeView> volumes) =>
        [.. volumes.Where(one => one.Standby?.Volumes[0] == one.Name).Select(one => one.Standby!)];

    public static void Switches(IEnumerable<StandbyView> standbys, Output output)
    {
        foreach (StandbyView standby in standbys.Where(one => one.IsSwitching == true))
        {
            output.Say(StandbyRules.Switching(NameOf(standby)));
        }
    }

    private static string StateOf(StandbyView standby) => standby switch
    {
        { IsPaused: true } => "paused",
        { IsSwitching: true } => "switching",
        { Problem: not null } => "failing",
        { Point: null } => "first copy",
        { IsBehind: true } => "behind",
        _ => "following",
    };

    /// <summary>The part of the cluster's status.</summary>
    public static void Status(IReadOnlyList<VolumeView> volumes, Output output)
    {
        if (Among(volumes) is [_, ..] standbys)
        {
            output.Say("");
            List(standbys, output);
        }
    }

    /// <summary>Why a volume cannot be used, as the end of a sentence; null for an ordinary one.</summary>
    public static string? RoleOf(VolumeView volume) => volume switch
    {
        { Standby: { } standby } => $"a standby with {DataOf(standby)}" +
            (standby.Point is null && volume.FilledBytes is { } bytes
                ? $" ({Sizes.Format(bytes)} are written)" : ""),
        { IsDemoted: true } =>
            $"read-only, because of a switch to its standby; see 'qublk volume explain {volume.Name}'",
        _ => null,
    };
}
