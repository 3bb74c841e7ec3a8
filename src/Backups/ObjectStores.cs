using Ublk.Backups.S3;
using Ublk.Common;

namespace Ublk.Backups;

/// <summary>Opens the store that an address names.</summary>
internal static class ObjectStores
{
    /// <summary>Opens a store, which need not exist yet.</summary>
    /// <param name="address">A directory, or s3://BUCKET/PREFIX.</param>
    /// <param name="credentialsFile">The file with the endpoint and the keys of S3.</param>
    /// <exception cref="CommandException">The address is not one.</exception>
    public static IObjectStore Open(string address, string? credentialsFile, TimeProvider time)
    {
        if (S3Address.IsMeant(address))
        {
            return S3Store.Open(address, credentialsFile, time);
        }

        // A mistyped URL or a HOST:PATH must not become a directory on this host.
        int colon = address.IndexOf(':', StringComparison.Ordinal);
        if (string.IsNullOrWhiteSpace(address) || (colon >= 0 && !address.AsSpan(0, colon).Contains('/')))
        {
            throw new CommandException(ExitCode.Usage,
                $"'{address}' is not a repository: use a directory (/PATH or ./PATH) or s3://BUCKET/PREFIX");
        }

        return credentialsFile is null ? new DirectoryStore(address)
            : throw new CommandException(ExitCode.Usage,
                $"{address} is a directory, and needs no credentials file",
                "a bucket is s3://BUCKET/PREFIX");
    }

    /// <summary>Refuses a store in which new backups would be lost with this container.</summary>
    public static void RequireLasting(IObjectStore store)
    {
        if (store is DirectoryStore)
        {
            ContainerLayer.RequireOutside(store.Address, "the repository");
        }
    }
}
