using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Disks;
using Ublk.Replication.Runtime;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>
/// A cut, or a reading of a snapshot, at its source replica. The store's lock guards what changes.
/// </summary>
internal sealed class SnapshotLease
{
    private readonly Lock _lock = new();
    private (string? Since, Task<IReadOnlyList<ByteRange>?> Ranges)? _listed;

    public required NodeDisk Disk { get; init; }

    public required SnapshotFiles Files { get; init; }

    /// <summary>The name of its volume.</summary>
    public required string Volume { get; init; }

    public required ReplicaName Replica { get; init; }

    public required IFrozenImage Image { get; init; }

    public required HoldFacts Facts { get; init; }

    public required DateTimeOffset Since { get; init; }

    /// <summary>The name of the snapshot that a cut is to become; null for none.</summary>
    public string? Name { get; init; }

    /// <summary>Its cut; null if it reads a snapshot, whose files it then has.</summary>
    public ReplicaCut? Cut => Image as ReplicaCut;

    /// <summary>The timestamp of the last request.</summary>
    public long RenewedAt { get; set; }

    public Task? Saving { get; set; }

    /// <summary>How its cut was saved; null until then.</summary>
    public SaveMethod? Method { get; set; }

    /// <summary>The digest of its saved cut.</summary>
    public string? Digest { get; set; }

    /// <summary>The room that saving has been granted.</summary>
    public long SavingBytes { get; set; }

    /// <summary>Why it has ended; null while it lasts.</summary>
    public string? End { get; set; }

    /// <summary>Why a temporary cut has got no room at all; null if it has some.</summary>
    public string? Shortage { get; init; }

    /// <summary>Completes when it has ended, and its room is free.</summary>
    public Task Gone { get; set; } = Task.CompletedTask;

    /// <summary>What its user is told once it has ended; null while it lasts.</summary>
    public string? Refusal
    {
        get
        {
            string? end =
                Shortage is not null && Cut?.Problem is { } problem ? $"{problem}. {Shortage}" : End;
            return end is null
                ? null : $"the {(Cut is null ? "reading" : "cut")} of volume {Volume} has ended: {end}";
        }
    }

    /// <summary>The record that makes its saved cut a copy of a snapshot.</summary>
    public CopyRecord RecordOf(PeerKeepRequest request) => Name is null || Method is not { } method
        ? throw new CommandException(ExitCode.Busy, $"the cut of volume {Volume} is not saved")
        : new CopyRecord
        {
            Format = CopyRecord.CurrentFormat, Volume = Volume, Replica = Replica, Name = Name,
            TakenAt = request.TakenAt, SizeBytes = Facts.SizeBytes, Mark = Facts.Mark,
            Method = CopyRecord.MethodOf(method), Consistency = request.Consistency,
            IsScheduled = request.IsScheduled, Group = request.Group, Snapshot = request.Snapshot,
            Digest = Digest, WantedCopies = request.WantedCopies,
        };

    /// <summary>That copy. Blocks.</summary>
    public KeptCopy CopyFor(PeerKeepRequest request, long keptAt)
    {
        var copy = new KeptCopy(Files, RecordOf(request)) { KeptAt = keptAt };
        if (Cut!.HasUsedSpare)
        {
            copy.Estimate(Cut.WrittenBytes);
        }

        return copy;
    }

    /// <summary>Reads for another node or process, and yields to hosts on the disk and the network.</summary>
    public Task ReadAsync(long offsetBytes, Memory<byte> buffer, CancellationToken ended) =>
        Disk.Background.TransferAsync(
            () => Disk.Background.RunAsync(() => Image.ReadAsync(offsetBytes, buffer, ended), ended), ended);

    /// <summary>The ranges with data, or with changes. The last list is kept for its later pages.</summary>
    public Task<IReadOnlyList<ByteRange>?> RangesAsync(string? since)
    {
        lock (_lock)
        {
            if (_listed is not { Ranges.IsFaulted: false } listed || listed.Since != since)
            {
                _listed = listed = (since, Task.Run(async () => since is null
                    ? await Image.DataAsync(CancellationToken.None)
                    : await Image.ChangedAsync(SnapshotRules.Mark(since), CancellationToken.None)));
            }

            return listed.Ranges;
        }
    }
}
