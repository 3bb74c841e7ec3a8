using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Drill;

/// <summary>The answer of 'drill plan' for people.</summary>
internal static class WhatIfText
{
    public static void Show(WhatIfView view, Output output)
    {
        foreach (NodeLossView loss in view.Losses)
        {
            Show($"node {loss.Node} died", loss.Volumes, output);
            if (!loss.KeepsMetadata)
            {
                output.Say("  the metadata has no majority: nothing can be attached, moved or created");
            }
        }

        foreach (DiskLossView loss in view.Disks ?? [])
        {
            Show($"disk {loss.Disk} of node {loss.Node} failed", loss.Volumes, output);
        }

        string[] needed =
        [
            .. view.Losses.Where(loss => loss.Volumes.Any(fate => fate.IsUnsafe()))
                .Select(loss => $"node {loss.Node}"),
        ];
        int takeovers = view.Losses.Sum(loss => loss.Volumes.Count(fate => fate.NeedsTakeover == true));
        output.Say("");
        if (takeovers > 0)
        {
            output.Say($"{Phrase.Count(takeovers, "volume")} would need a takeover by an operator");
        }

        output.Say(view.IsSafe ? $"no {(takeovers > 0 ? "other " : "")}volume would stop"
            : $"volumes would stop without {string.Join(", or ", needed)}");
    }

    private static void Show(string loss, IReadOnlyList<VolumeFateView> volumes, Output output)
    {
        output.Say($"if {loss} now:" + (volumes.Count == 0 ? " no volume is affected" : ""));
        foreach (VolumeFateView fate in volumes.OrderByDescending(fate => (fate.IsUnsafe(), fate.Outcome)))
        {
            output.Say($"  volume {fate.Volume} {fate.Text}" +
                (fate.Command is { } command ? $"\n    {command}" : ""));
        }
    }
}
