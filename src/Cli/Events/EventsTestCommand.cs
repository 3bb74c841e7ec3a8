using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Hosting;
using Ublk.Node.Monitoring.Notify;

namespace Ublk.Cli.Events;

/// <summary>The verb <c>events test</c>: one event for each receiver, without a daemon.</summary>
internal static class EventsTestCommand
{
    private static readonly Option<string?> s_config = new("--config")
    {
        Description = $"JSON configuration file (default: {NodeSettings.DefaultConfiguration}, if it exists)",
    };

    private static readonly Option<string?> s_notify = new("--notify")
    {
        Description = "Webhook URLs or programs, with commas (default: those of the setting 'notify')",
    };

    public static Command Build()
    {
        var command = new Verb("test", "Send a test event to each receiver of notifications",
            "The command tries each receiver once, and prints its answer.",
            examples: ["events test --notify https://alerts.example.com/hook"])
        {
            s_config, s_notify,
        };
        return command.Runs(async session =>
        {
            Dictionary<string, string?> options = new(StringComparer.Ordinal);
            if (session.Value(s_notify) is { } given)
            {
                options["notify"] = given;
            }

            IReadOnlyList<Uri> receivers = NodeSettings.Read(session.Value(s_config), options).Notify;
            if (receivers.Count == 0)
            {
                throw new CommandException(ExitCode.Usage,
                    "no receiver is set",
                    "add 'notify' to the configuration file, or name one: qublk events test --notify URL");
            }

            ReceiverTrial[] trials = await Task.WhenAll(receivers.Select(
                (uri, index) => TryAsync(uri, index, session)));
            _ = session.Output.Answer(trials, NoticeJson.Default.ReceiverTrialArray, Show);
            if (!session.Output.IsJson && receivers.Any(uri => uri.IsFile))
            {
                session.Output.Remark("note: this test runs a program without the limits of qublk.service. " +
                    "The daemon's own calls may still fail; its log says so: journalctl -u qublk");
            }

            return (int)(trials.All(trial => trial.IsDelivered) ? ExitCode.Success : ExitCode.Failure);
        });
    }

    private static async Task<ReceiverTrial> TryAsync(Uri uri, int index, AdminSession session)
    {
        TimeProvider time = session.Context.Time;
        string host = Environment.MachineName;
        using IReceiver receiver = Receivers.Open(uri, time);
        Delivery delivery = await receiver.SendAsync(
            Notice.Of("", new AuditRecord
            {
                Seq = 0, PreviousSha256 = "", At = time.GetUtcNow(), BoottimeNs = 0, BootId = "", Node = host,
                DaemonNonce = HexIds.NextNonce(), Kind = EventKinds.NotifyTest.Name, Subject = host,
                Text = "this is a test of notifications; nothing is wrong",
            }),
            session.Ended);
        return new ReceiverTrial(
            Receivers.NameOf(uri, index), delivery.Outcome == DeliveryOutcome.Delivered,
            delivery.Said is { } said ? $"{delivery.Text}: {said}" : delivery.Text);
    }

    private static void Show(ReceiverTrial[] trials, Output output) => Array.ForEach(trials, trial =>
        output.Say($"{(trial.IsDelivered ? "delivered" : "FAILED"),-9}  {trial.Receiver}: {trial.Answer}"));
}
