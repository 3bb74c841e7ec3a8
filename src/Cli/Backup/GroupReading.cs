using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Backup;

/// <summary>Readings of one or more volumes at one moment.</summary>
internal sealed class GroupReading : IAsyncDisposable
{
    private readonly List<SnapshotReading> _readings = [];

    public DateTimeOffset TakenAt => _readings[0].View.TakenAt;

    /// <param name="requests">They differ only in their volumes.</param>
    /// <exception cref="CommandException">
    /// The cluster refuses, or the snapshots are not of one moment.
    /// </exception>
    public static async Task<GroupReading> OpenAsync(
        AdminClient cluster, ReadingRequest[] requests, TimeProvider time, CancellationToken ended)
    {
        var group = new GroupReading();
        if (requests is [{ Snapshot: null } first, _, ..])
        {
            var cut = new GroupReadingRequest(
                [.. requests.Select(one => one.Volume)], first.Freeze, first.Local, first.Node);
            group._readings.AddRange((await cluster.CallAsync(DataApi.OpenGroupReading, cut, ended))
                .Select(view => new SnapshotReading(cluster, view, time)));
            return group;
        }

        try
        {
            foreach (ReadingRequest request in requests)
            {
                group._readings.Add(await SnapshotReading.OpenAsync(cluster, request, time, ended));
            }

            return group._readings.TrueForAll(one => one.View.TakenAt == group.TakenAt) ? group
                : throw new CommandException(ExitCode.Usage,
                    $"the snapshots named {requests[0].Snapshot} were not taken at one moment",
                    "back up each of them alone");
        }
        catch
        {
            await group.DisposeAsync();
            throw;
        }
    }

    public SnapshotReading Of(string volume) => _readings.Single(one => one.View.Volume == volume);

    public async ValueTask DisposeAsync() =>
        await Task.WhenAll(_readings.Select(reading => reading.DisposeAsync().AsTask()));
}
