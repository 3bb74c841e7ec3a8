using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Volume;

/// <summary>What commands wait for in a volume.</summary>
internal static class VolumeWaits
{
    // Creating or deleting takes a moment, unless a node has failed during it.
    private static readonly TimeSpan s_standingLimit = TimeSpan.FromSeconds(60);

    /// <summary>
    /// The number of replicas that the operator has chosen, whether it has them yet or not.
    /// </summary>
    public static int GoalReplicas(this VolumeView volume) =>
        volume.WantedReplicas ?? volume.Replicas.Count(replica => replica.IsWanted());

    /// <summary>Whether the cluster has yet to add or remove replicas.</summary>
    public static bool IsOffGoal(this VolumeView volume) =>
        volume.GoalReplicas() != volume.Replicas.Count(replica => replica.IsWanted());

    /// <summary>The write quorum that the operator has chosen; an exclusion does not change it.</summary>
    public static int GoalQuorum(this VolumeView volume) =>
        (volume.IsOffGoal() ? volume.WantedReplicasQuorum : volume.WantedQuorum) ?? volume.WriteQuorum;

    /// <summary>Says that a volume is attached but not served; null otherwise.</summary>
    public static string? Unserved(VolumeView volume) =>
        volume.Attachment is { } now && !AdminTables.IsServed(now) ? AdminTables.Attached(volume) : null;

    /// <summary>Says what --wait still waits for; null if nothing.</summary>
    public static string? Unsettled(VolumeView volume)
    {
        if (Unserved(volume) is { } unserved)
        {
            return unserved;
        }

        if (volume.Replicas.FirstOrDefault(replica => !replica.IsWell()) is { } late)
        {
            return $"replica {late.Id} of volume {volume.Name} on node {late.Node} is not in sync yet";
        }

        if (volume.IsOffGoal())
        {
            return $"volume {volume.Name} does not have its {volume.GoalReplicas()} replicas yet";
        }

        if (volume.IsChanging)
        {
            return $"the change of volume {volume.Name} is not in force yet";
        }

        if (volume is { Attachment: not null, WantedQuorum: not null })
        {
            return $"the excluded replicas of volume {volume.Name} do not vote again yet";
        }

        return null;
    }

    /// <summary>Waits for a volume that a request has changed, as far as the command's options say.</summary>
    /// <param name="session">The run of the verb.</param>
    /// <param name="isAttached">Whether the request has attached it, so that it is to be served.</param>
    public static Task<VolumeView> SettleAsync(
        this AdminSession session, CommandWait wait, VolumeView volume, bool isAttached = false) =>
        !wait.IsFull && (wait.IsWaived || !isAttached) ? Task.FromResult(volume)
        : wait.UntilAsync(
            volume, ended => session.Cluster.CallAsync(VolumeApi.Volume.For(volume.Name), ended),
            wait.IsFull ? Unsettled : Unserved);

    /// <summary>Waits as --wait would, or until the volume is deleted.</summary>
    public static async Task UntilInSyncAsync(this AdminSession session, CommandWait wait, string volume) =>
        _ = await wait.UntilAsync(await session.NewestAsync(volume), _ => session.NewestAsync(volume),
            now => now is null ? null : Unsettled(now));

    /// <summary>A volume before it is changed; null unless 'changed' is going to be printed.</summary>
    public static Task<VolumeView?> BeforeAsync(this AdminSession session, string volume) =>
        session.BeforeAsync(() => session.Cluster.CallAsync(VolumeApi.Volume.For(volume), session.Ended));

    /// <summary>
    /// A volume with every change that the cluster has acknowledged; null if there is none. Of all queries,
    /// only this one makes the daemon update its copy of the metadata first.
    /// </summary>
    public static async Task<VolumeView?> NewestAsync(this AdminSession session, string volume)
    {
        try
        {
            return (await session.Cluster.CallAsync(VolumeApi.ExplainVolume.For(volume), session.Ended))
                .Volume;
        }
        catch (CommandException missing) when (missing.Code == ExitCode.NotFound)
        {
            return null;
        }
    }

    /// <summary>A volume once nobody is creating or deleting it; null if there is none then.</summary>
    /// <exception cref="CommandException">It stays half created or half deleted.</exception>
    public static async Task<VolumeView?> WholeAsync(this AdminSession session, CommandWait wait, string name)
    {
        static bool IsHalf(VolumeView? volume) => volume is { Standing: not VolumeStanding.Ready };
        VolumeView? found = await wait.BrieflyAsync(() => session.NewestAsync(name), IsHalf, s_standingLimit);
        return !IsHalf(found) ? found : throw new CommandException(ExitCode.Busy,
            $"volume {name} is still {ValueWords.Of(found!.Standing)}",
            $"see 'qublk volume explain {name}'");
    }
}
