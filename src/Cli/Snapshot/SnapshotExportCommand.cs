using System.CommandLine;
using System.Text.Json.Serialization;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Frontend.Nbd;
using Ublk.Replication.Snapshots;

namespace Ublk.Cli.Snapshot;

/// <summary>An exported snapshot.</summary>
/// <param name="Uri">Where clients find it.</param>
/// <param name="Snapshot">VOLUME@NAME.</param>
/// <param name="Mark">Its moment, for the next increment.</param>
/// <param name="Bitmap">The metadata context that shows the changes; null without --since.</param>
/// <param name="Pid">The process that serves it.</param>
internal sealed record SnapshotExportReport(
    string Uri, string Snapshot, long SizeBytes, string Mark, string? Bitmap, int Pid);

[JsonSourceGenerationOptions(WriteIndented = true,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(SnapshotExportReport))]
internal sealed partial class SnapshotExportJson : JsonSerializerContext;

/// <summary>The verb 'snapshot export'.</summary>
internal static class SnapshotExportCommand
{
    /// <summary>The command.</summary>
    public static Command Build(CompletionNames names)
    {
        Argument<string> snapshot = names.Snapshot();
        Option<string?> since = SinceOption.Create(names, "Show in the context qemu:dirty-bitmap:MARK");
        var nbd = NbdOptions.Alone();
        var command = new Verb("export", "Serve a snapshot read-only to NBD clients",
            "The server runs on this host until you press Ctrl-C. Without TLS, anyone who can connect can " +
            "read the snapshot.",
            examples: ["snapshot export db@monday --nbd /run/db-monday.sock"])
        {
            snapshot, since,
        };
        nbd.AddTo(command);
        return command.Runs(async session =>
        {
            string text = session.Value(snapshot);
            (string volume, string name) = SnapshotRules.Snapshot(text);
            try
            {
                ChangeMark? mark = await SinceOption.MarkAsync(session, since);
                await ServeAsync(
                    session, new ReadingRequest { Volume = volume, Snapshot = name }, mark,
                    nbd.Read(session.Parse)! with { Name = text });
            }
            catch (OperationCanceledException) when (session.Ended.IsCancellationRequested)
            {
                return session.Output.Fail(ExitCode.Interrupted, $"stopped before {text} was exported");
            }

            session.Output.Say($"{text} is no longer exported");
            return (int)ExitCode.Success;
        });
    }

    private static async Task ServeAsync(
        AdminSession session, ReadingRequest request, ChangeMark? since, NbdOffer offer)
    {
        TimeProvider time = session.Context.Time;
        SnapshotReading image =
            await SnapshotReading.OpenAsync(session.Cluster, request, time, session.Ended);
        await using var owned = image;
        Changes? changes = await SinceOption.ChangesAsync(image, offer.Name, since, session.Ended);
        await FrozenExport.ServeAsync(image, changes, offer, Announce, time, session.Ended);

        void Announce(string uri) => session.Output.Answer(
            new SnapshotExportReport(
                uri, offer.Name, image.SizeBytes, image.Mark.ToString(),
                since is null ? null : NbdBitmap.ContextOf($"{since}"), Environment.ProcessId),
            SnapshotExportJson.Default.SnapshotExportReport, Show);
    }

    private static void Show(SnapshotExportReport export, Output output)
    {
        output.Say(
            $"{export.Uri} serves {export.Snapshot} ({Sizes.Format(export.SizeBytes)}, read-only); " +
            "Ctrl-C ends");
        output.Row("mark", export.Mark);
        if (export.Bitmap is { } bitmap)
        {
            output.Row("changes", bitmap);
        }
    }
}
