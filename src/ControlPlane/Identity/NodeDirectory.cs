using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Identity;

/// <summary>A node's identity, fixed for the lifetime of its directory.</summary>
internal sealed record NodeIdentity
{
    /// <summary>The cluster, 32 hexadecimal digits.</summary>
    public required string Cluster { get; init; }

    /// <summary>Its number.</summary>
    public required uint Node { get; init; }

    /// <summary>Its name.</summary>
    public required string Name { get; init; }

    /// <summary>Its first address (<see cref="NodeRecord.Address"/>).</summary>
    public required string Address { get; init; }
}

/// <summary>
/// A node's persistent state, in one directory locked by one process at a time:
/// <code>
/// lock              held while the directory is in use
/// node.json         the node's identity (IdentityFile); written last, so a directory without it has no owner
/// node.pem          its key and certificate, in one file: they change together
/// former-keys.pem   handovers from its former keys to their successors
/// authority.pem     the certificates of the cluster's authorities (AuthorityLine)
/// metadata/         its part of the cluster's metadata
/// replicas/         images of its replicas
/// lives             runs of its daemon since the host booted
/// disk.txt          results of the disk test at setup
/// beginning.json    the first command of a cluster, with the authority's key, while the cluster is made
/// </code>
/// </summary>
internal sealed class NodeDirectory : IDisposable
{
    /// <summary>What 'doctor --power-cut' leaves here, perhaps before the node has joined.</summary>
    public const string PowerCutFile = "qublk-power-cut";

    /// <summary>Where the Helm chart keeps the files of removed nodes that had this directory.</summary>
    public const string RemovedFolder = "removed";

    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;
    private const UnixFileMode PrivateDirectory = Private | UnixFileMode.UserExecute;
    private const UnixFileMode Public = Private | UnixFileMode.GroupRead | UnixFileMode.OtherRead;

    /// <summary>What to do about a damaged file.</summary>
    internal const string Remedy =
        "restore the file, or remove the node from the cluster and join it again with an empty " +
        "directory";

    private readonly FileStream _lock;
    private readonly Lock _raising = new();
    private int _level;

    private NodeDirectory(string root, FileStream held)
    {
        Root = root;
        _lock = held;
    }

    /// <summary>Its path.</summary>
    public string Root { get; }

    /// <summary>The node's identity; null until it has created or joined a cluster.</summary>
    public NodeIdentity? Identity { get; private set; }

    /// <summary>The directory of its copy of the metadata.</summary>
    public string MetadataPath => MetadataPathIn(Root);

    /// <summary>The directory of its replica images.</summary>
    public string ReplicasPath => Path.Combine(Root, "replicas");

    /// <summary>The file that lists the runs of its daemon.</summary>
    internal string LivesPath => Path.Combine(Root, "lives");

    private string BeginningPath => Path.Combine(Root, "beginning.json");

    private string DiskPath => Path.Combine(Root, "disk.txt");

    private string IdentityPath => Path.Combine(Root, IdentityFile.Name);

    private string KeyPath => Path.Combine(Root, "node.pem");

    private string FormerKeysPath => Path.Combine(Root, "former-keys.pem");

    private string AuthorityPath => Path.Combine(Root, "authority.pem");

    /// <summary>Whether a directory is a node's; changes nothing.</summary>
    public static bool IsNodes(string path) => File.Exists(Path.Combine(path, IdentityFile.Name));

    /// <summary>Opens and locks a directory, creating it if necessary.</summary>
    /// <exception cref="CommandException">It is in use, damaged, too new, or foreign.</exception>
    public static NodeDirectory Open(string path)
    {
        string root = Path.GetFullPath(path);
        _ = Directory.CreateDirectory(root, PrivateDirectory);
        var directory = new NodeDirectory(root, Hold(root));
        try
        {
            IdentityFile? file = IdentityFile.Read(root);
            (directory.Identity, directory._level) = (file?.Admit(root), file?.Level ?? 0);
            directory.RefuseStrangers();
            return directory;
        }
        catch
        {
            directory.Dispose();
            throw;
        }
    }

    /// <summary>Initializes the directory for a node.</summary>
    /// <param name="keyAndCertificate">PEM of its key and its certificate.</param>
    /// <param name="authority">PEM of the authority's certificate.</param>
    /// <param name="view">The metadata, if the node joins a cluster; null if it creates one.</param>
    /// <param name="first">The first command, if the node creates a cluster; null if it joins one.</param>
    /// <param name="contacts">The current addresses of the nodes; null for none.</param>
    /// <exception cref="CommandException">The directory already belongs to a node.</exception>
    public void Begin(
        NodeIdentity identity, string keyAndCertificate, string authority, MetadataView? view = null,
        MakeCluster? first = null, IEnumerable<NodeContact>? contacts = null)
    {
        if (Identity is { } known)
        {
            throw new CommandException(ExitCode.Busy,
                $"{Root} is node {known.Node} ({known.Name}) of cluster {known.Cluster} already");
        }

        _ = Directory.CreateDirectory(MetadataPath, PrivateDirectory);
        _ = Directory.CreateDirectory(ReplicasPath, PrivateDirectory);
        File.Delete(Path.Combine(MetadataPath, AddressBook.FileName)); // Left by an interrupted setup.
        new AddressBook(MetadataPath, () => ClusterState.Empty).Merge(contacts ?? []);
        if (view is not null)
        {
            new MetadataFiles(MetadataPath).WriteView(view);
        }

        if (first is not null)
        {
            DurableFile.Replace(BeginningPath, JsonSerializer.SerializeToUtf8Bytes(
                first, MetadataJson.Default.ClusterCommand), Private);
        }

        DurableFile.Replace(AuthorityPath, Encoding.UTF8.GetBytes(authority), Public);
        DurableFile.Replace(KeyPath, Encoding.UTF8.GetBytes(keyAndCertificate), Private);
        Write(identity, view?.State.Level ?? 0);
    }

    /// <summary>The <see cref="MetadataPath"/> of a directory that need not be open.</summary>
    public static string MetadataPathIn(string root) => Path.Combine(root, "metadata");

    /// <summary>From now on, programs below a level refuse the directory. Any thread.</summary>
    /// <param name="level">The cluster's level.</param>
    public void KeepLevel(int level)
    {
        lock (_raising)
        {
            if (level > _level)
            {
                Write(Identity!, level);
            }
        }
    }

    /// <summary>The cluster's first command, until its creation is confirmed; otherwise null.</summary>
    public MakeCluster? ReadBeginning() => !File.Exists(BeginningPath) ? null
        : JsonSerializer.Deserialize(
            File.ReadAllBytes(BeginningPath), MetadataJson.Default.ClusterCommand) as MakeCluster;

    /// <summary>
    /// Deletes the first command once the cluster exists, so that only the metadata holds the authority's
    /// key.
    /// </summary>
    public void EndBeginning()
    {
        File.Delete(BeginningPath);
        DurableFile.SyncDirectory(Root);
    }

    /// <summary>Stores a new key and certificate.</summary>
    /// <param name="keyAndCertificate">PEM of both.</param>
    public void Renew(string keyAndCertificate) =>
        DurableFile.Replace(KeyPath, Encoding.UTF8.GetBytes(keyAndCertificate), Private);

    /// <summary>Handovers of its former keys (<see cref="KeyHandover"/>), PEM, newest last.</summary>
    public string FormerKeys
    {
        get => File.Exists(FormerKeysPath) ? File.ReadAllText(FormerKeysPath) : "";
        set => DurableFile.Replace(FormerKeysPath, Encoding.ASCII.GetBytes(value), Public);
    }

    /// <summary>Readable results of the disk test at node setup; null if unknown.</summary>
    public string? DiskFindings
    {
        get => File.Exists(DiskPath) ? File.ReadAllText(DiskPath).Trim() : null;
        set => DurableFile.Replace(DiskPath, Encoding.UTF8.GetBytes(value + "\n"), Public);
    }

    /// <summary>The node's certificate with its key.</summary>
    /// <exception cref="CommandException">The file is missing or damaged.</exception>
    public X509Certificate2 LoadCertificate() => Load(KeyPath, X509Certificate2.CreateFromPem);

    /// <summary>The cluster's authorities (<see cref="AuthorityLine"/>).</summary>
    /// <exception cref="CommandException">The file is missing or damaged.</exception>
    public string LoadAuthority()
    {
        Load(AuthorityPath, (pem, _) => X509Certificate2.CreateFromPem(pem)).Dispose();
        return File.ReadAllText(AuthorityPath);
    }

    /// <summary>Stores the authorities after a change.</summary>
    /// <param name="line">The text that <see cref="LoadAuthority"/> returns from now on.</param>
    public void KeepAuthority(string line) =>
        DurableFile.Replace(AuthorityPath, Encoding.UTF8.GetBytes(line), Public);

    public void Dispose() => _lock.Dispose();

    private static FileStream Hold(string root)
    {
        try
        {
            return new FileStream(Path.Combine(root, "lock"), new FileStreamOptions
            {
                Mode = FileMode.OpenOrCreate, Access = FileAccess.ReadWrite, Share = FileShare.None,
                UnixCreateMode = Private,
            });
        }
        catch (IOException failure) when (failure.HResult == Uring.Native.Errno.EAGAIN)
        {
            throw new CommandException(ExitCode.Busy, $"{root} is in use by another process");
        }
    }

    private static X509Certificate2 Load(
        string path, Func<ReadOnlySpan<char>, ReadOnlySpan<char>, X509Certificate2> read)
    {
        try
        {
            string pem = File.ReadAllText(path);
            return read(pem, pem);
        }
        catch (FileNotFoundException)
        {
            throw new CommandException(ExitCode.BadImage, $"{path} is missing", Remedy);
        }
        catch (Exception failure) when (failure is CryptographicException or ArgumentException)
        {
            throw new CommandException(ExitCode.BadImage, $"{path} is damaged: {failure.Message}", Remedy);
        }
    }

    // Leftovers of an interrupted setup are ours; any other file is foreign and must stay untouched.
    private void RefuseStrangers()
    {
        if (Identity is not null)
        {
            return;
        }

        string[] ours =
        [
            "lock", "lost+found", .. Own(AuthorityPath), .. Own(KeyPath), .. Own(IdentityPath),
            .. Own(DiskPath), .. Own(BeginningPath), PowerCutFile, RemovedFolder,
        ];
        foreach (string entry in Directory.EnumerateFileSystemEntries(Root))
        {
            bool isEmptyOwn = (entry == MetadataPath || entry == ReplicasPath) &&
                Directory.EnumerateFileSystemEntries(entry).All(inner => MetadataFiles.IsCopy(inner) ||
                    Path.GetFileName(inner).StartsWith(RunMark.Prefix, StringComparison.Ordinal));
            if (!isEmptyOwn && !ours.Contains(Path.GetFileName(entry), StringComparer.Ordinal))
            {
                throw new CommandException(ExitCode.BadImage,
                    $"{Root} holds {Path.GetFileName(entry)}, and belongs to no node",
                    "name an empty directory");
            }
        }

        static string[] Own(string path) => [Path.GetFileName(path), Path.GetFileName(path) + ".new"];
    }

    private void Write(NodeIdentity identity, int level)
    {
        DurableFile.Replace(IdentityPath, IdentityFile.Encode(identity, level), Public);
        (Identity, _level) = (identity, level);
    }
}
