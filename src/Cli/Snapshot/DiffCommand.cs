using System.CommandLine;
using Microsoft.Win32.SafeHandles;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;

namespace Ublk.Cli.Snapshot;

/// <summary>The verb 'backup diff'.</summary>
internal static class DiffCommand
{
    /// <summary>The command.</summary>
    public static Command Build(CompletionNames names)
    {
        Argument<string> snapshot = names.Snapshot();
        Option<string?> since = SinceOption.Create(names, "Write only");
        return new Verb("diff", "Write a snapshot's data to standard output",
            "The output has the format 'rbd diff v1'.",
            examples: ["backup diff db@tuesday --since db@monday > tuesday.diff"])
        {
            snapshot, since,
        }.AsksDaemon().Runs(async session =>
        {
            string text = session.Value(snapshot);
            (string volume, string name) = SnapshotRules.Snapshot(text);
            if (!Console.IsOutputRedirected)
            {
                throw new CommandException(ExitCode.Usage,
                    "a diff is not for a terminal",
                    $"add '> FILE' to 'qublk backup diff {text}'");
            }

            try
            {
                ChangeMark? mark = await SinceOption.MarkAsync(session, since);
                await WriteAsync(
                    session, text, new ReadingRequest { Volume = volume, Snapshot = name }, mark);
                return (int)ExitCode.Success;
            }
            catch (OperationCanceledException) when (session.Ended.IsCancellationRequested)
            {
                return session.Output.Fail(ExitCode.Interrupted, "stopped; the diff is incomplete");
            }
            catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
            {
                return session.Output.Fail(ExitCode.Failure, $"the diff is incomplete: {failure.Message}");
            }
        });
    }

    private static async Task WriteAsync(
        AdminSession session, string text, ReadingRequest request, ChangeMark? since)
    {
        SnapshotReading image = await SnapshotReading.OpenAsync(
            session.Cluster, request, session.Context.Time, session.Ended);
        await using var owned = image;
        Changes? changes = await SinceOption.ChangesAsync(image, text, since, session.Ended);
        session.Output.KeepPrivate();

        // The console's stream would hide that the reader of a pipe has gone.
        using var standard = new SafeFileHandle(1, ownsHandle: false);
        using var file = new FileStream(standard, FileAccess.Write, bufferSize: 0);
        long dataBytes = await DiffFile.WriteAsync(image, changes, file, session.Ended);
        Finish(file);
        if (!session.Output.IsJson)
        {
            session.Output.Remark($"qublk: the diff has {Sizes.Format(dataBytes)} of data; for the next " +
                $"one: --since {image.Mark}");
        }
    }

    private static void Finish(FileStream file)
    {
        file.Flush(flushToDisk: true);

        // The stream has an offset of its own. This hands it to whoever writes to the descriptor next.
        _ = file.SafeFileHandle;
    }
}
