using Ublk.ControlPlane.Client;
using Ublk.Node.Drills;

namespace Ublk.Cli.Drill;

internal static class ReportFiles
{
    /// <summary>A whole file of a drill's report.</summary>
    public static async Task<byte[]> ReportFileAsync(
        this AdminClient daemon, string drill, string file, CancellationToken cancellationToken)
    {
        List<byte> bytes = [];
        while (await daemon.CallAsync(
            DrillApi.DrillFile.For(drill, file).Since((ulong)bytes.Count), cancellationToken)
            is { Base64.Length: > 0 } part)
        {
            bytes.AddRange(Convert.FromBase64String(part.Base64));
        }

        return [.. bytes];
    }
}
