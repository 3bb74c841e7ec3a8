using Ublk.Backups;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Disks;
using Ublk.Wire.Ids;

namespace Ublk.Cli.Backup;

/// <summary>Keeps the data of encrypted volumes out of a repository that is plain by oversight.</summary>
internal static class PlainBackups
{
    /// <summary>Whether it has a key, or lies on an encrypted disk.</summary>
    public static bool IsEncrypted(BackupRepository repository) => repository.Config.IsEncrypted ||
        (repository.Store is DirectoryStore && EncryptedDevice.Holds(repository.Address));

    /// <summary>Refuses an encrypted volume's first backup there; later ones go on.</summary>
    /// <exception cref="CommandException">Nobody has chosen that the repository is plain.</exception>
    public static async Task RequireChoiceAsync(
        RepositoryAccess session, BackupRepository repository, AdminClient cluster,
        Func<VolumeView, bool> isChosen)
    {
        if (IsEncrypted(repository) || repository.Config.IsPlainByChoice)
        {
            return;
        }

        IEnumerable<VolumeView> encrypted = (await cluster.CallAsync(VolumeApi.Volumes, session.Ended))
            .Where(volume => volume.IsEncrypted == true && isChosen(volume));
        IReadOnlyList<string>? backups = null;
        foreach (VolumeView exposed in encrypted)
        {
            backups ??= await repository.BackupsAsync(session.Ended);
            var id = new VolumeId(HexIds.Parse(exposed.Id));
            if (await repository.NewestOfAsync(id, backups, session.Ended) is not [])
            {
                continue;
            }

            throw new CommandException(ExitCode.Usage,
                $"volume {exposed.Name} is on encrypted disks, but {repository.Address} is not encrypted",
                "use a repository that was made with --key-file, or accept plain backups there: " +
                $"qublk backup init {session.Word} --no-encryption --if-not-exists");
        }
    }
}
