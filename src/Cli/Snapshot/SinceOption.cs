using System.CommandLine;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;

namespace Ublk.Cli.Snapshot;

/// <summary>The option --since, which names the moment that an increment is based on.</summary>
internal static class SinceOption
{
    /// <summary>Creates the option.</summary>
    /// <param name="effect">The first words of its help text.</param>
    public static Option<string?> Create(CompletionNames names, string effect)
    {
        var option = new Option<string?>("--since")
        {
            Description = $"{effect} what has changed since this mark or VOLUME@NAME. 'snapshot show' " +
                "prints the mark, which stays valid after its snapshot is deleted",
            HelpName = "MARK",
        };
        option.CompletionSources.Add(_ => names.Snapshots);
        return option;
    }

    /// <summary>The mark that the option names; null if it is not given.</summary>
    public static async Task<ChangeMark?> MarkAsync(AdminSession session, Option<string?> option)
    {
        string? text = session.Value(option);
        if (text?.Contains('@', StringComparison.Ordinal) == true)
        {
            (string volume, string name) = SnapshotRules.Snapshot(text);
            text = (await session.Cluster.CallAsync(SnapshotApi.Snapshot.For(volume, name), session.Ended))
                .Mark;
        }

        return text is null ? null : SnapshotRules.Mark(text);
    }

    /// <summary>What has changed since a mark; null without one.</summary>
    /// <param name="name">Its name, for messages.</param>
    /// <exception cref="CommandException">The mark is not in the image's past.</exception>
    public static async Task<Changes?> ChangesAsync(
        IFrozenImage image, string name, ChangeMark? since, CancellationToken cancellationToken)
    {
        if (since is not { } mark)
        {
            return null;
        }

        if (await image.ChangedAsync(mark, cancellationToken) is { } ranges)
        {
            return new Changes(mark, ranges);
        }

        string why = mark.Volume != image.Mark.Volume
            ? "another volume's"
            : "later than the snapshot, too old, or from a state of the volume that was discarded";
        throw new CommandException(ExitCode.NotFound,
            $"{name} cannot tell what has changed since that mark, which is {why}",
            "leave out --since to get all data");
    }
}
