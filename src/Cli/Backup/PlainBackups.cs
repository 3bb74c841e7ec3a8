using Ublk.Backups;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;

namespace Ublk.Cli.Backup;

/// <summary>Keeps the data of encrypted volumes out of a repository that is plain by oversight.</summary>
internal static class PlainBackups
{
    /// <summary>Refuses an encrypted volume's first backup there; later ones go on.</summary>
    /// <exception cref="CommandException">Nobody has chosen that the repository is plain.</exception>
    public static async Task RequireChoiceAsync(
        RepositorySession session, BackupRepository repository, AdminClient cluster,
        IEnumerable<string> volumes)
    {
        if (repository.Config is { IsEncrypted: true } or { IsPlainByChoice: true } ||
            (repository.Store is DirectoryStore && EncryptedDevice.Holds(repository.Address)))
        {
            return;
        }

        IEnumerable<string> known =
            (await repository.BackupsAsync(session.Ended)).Select(BackupNames.VolumeOf);
        string[] fresh = [.. volumes.Except(known, StringComparer.Ordinal)];
        if (fresh is [])
        {
            return;
        }

        ClusterView status = await cluster.CallAsync(ClusterApi.Status, session.Ended);
        bool IsEncrypted(VolumeView volume) => DiskChoice.AreEncrypted(
            from disk in status.Nodes.SelectMany(node => node.AllDisks())
            where volume.Replicas.Any(replica => replica.IsOn(disk))
            select disk.IsEncrypted);
        if (status.Volumes.IntersectBy(fresh, one => one.Name, StringComparer.Ordinal)
            .FirstOrDefault(IsEncrypted) is { } exposed)
        {
            throw new CommandException(ExitCode.Usage,
                $"volume {exposed.Name} is on encrypted disks, but {repository.Address} is not encrypted",
                "use a repository that was made with --key-file, or accept plain backups there: " +
                $"qublk backup init {session.Word} --no-encryption --if-not-exists");
        }
    }
}
