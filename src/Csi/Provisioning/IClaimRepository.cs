using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Csi.Provisioning;

/// <summary>The repository that holds the backups of claims.</summary>
internal interface IClaimRepository
{
    /// <summary>Completes a schedule with the repository's address and files.</summary>
    BackupScheduleSettings Complete(BackupScheduleSettings schedule);

    /// <summary>Creates the repository if its place is empty, and checks its keys.</summary>
    Task PrepareAsync(CancellationToken ended);

    /// <summary>Opens a backup, unless it lies outside the scope.</summary>
    /// <param name="wanted">A claim or its volume, perhaps with "/" and the beginning of a time.</param>
    Task<IClaimBackup> OpenAsync(BackupScope scope, string wanted, CancellationToken ended);
}

/// <summary>A backup, which no prune deletes until this is disposed.</summary>
internal interface IClaimBackup : IAsyncDisposable
{
    /// <summary>VOLUME/TIME.</summary>
    string Id { get; }

    long SizeBytes { get; }

    int BlockBytes { get; }

    bool HasData { get; }

    /// <summary>Whether its volume was on encrypted disks.</summary>
    bool WasEncrypted { get; }

    /// <summary>Those that its volume had.</summary>
    IReadOnlyDictionary<string, string> Labels { get; }

    Task CopyAsync(AdminClient daemon, string volume, FillView fill, CancellationToken ended);
}
