using System.Text;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Access;

/// <summary>Reads and stores access files. A user's own are in $XDG_CONFIG_HOME/qublk/clusters.</summary>
internal static class AccessFiles
{
    private const string Extension = ".json";
    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    // Hundreds of addresses fit; a disk image that was named by mistake does not.
    private const int MaxCharacters = 1 << 20;

    /// <summary>The names of the user's clusters.</summary>
    public static IEnumerable<string> Names => Root is { } root && Directory.Exists(root)
        ? Directory.EnumerateFiles(root, $"*{Extension}", new EnumerationOptions())
            .Select(path => Path.GetFileName(path)[..^Extension.Length]).Order(StringComparer.Ordinal)
        : [];

    // A relative $XDG_CONFIG_HOME is ignored. Source: XDG Base Directory Specification, 2.
    private static string? Root
    {
        get
        {
            if (Environment.GetEnvironmentVariable("XDG_CONFIG_HOME") is ['/', ..] config)
            {
                return Path.Combine(config, "qublk", "clusters");
            }

            if (Environment.GetFolderPath(Environment.SpecialFolder.UserProfile) is { Length: > 0 } home)
            {
                return Path.Combine(home, ".config", "qublk", "clusters");
            }

            return null;
        }
    }

    /// <summary>Whether a text names a file rather than one of the user's clusters.</summary>
    public static bool IsPath(string text) =>
        text.Contains('/') || text.EndsWith(Extension, StringComparison.Ordinal);

    /// <summary>Where the file of one of the user's clusters is kept.</summary>
    /// <exception cref="CommandException">The name is not valid, or the user has no home.</exception>
    public static string PathOf(string name)
    {
        string? problem = ClusterRules.ProblemOfName(name) ??
            (IsPath(name) ? $"a name cannot end with {Extension}" : null);
        return problem is not null ? throw new CommandException(ExitCode.Usage, $"cluster: {problem}")
            : Path.Combine(
                Root ?? throw new CommandException(
                    ExitCode.NotFound, "this user has no home directory", "set XDG_CONFIG_HOME"),
                name + Extension);
    }

    /// <summary>The path for a name or a path.</summary>
    /// <exception cref="CommandException">The user has no cluster with that name.</exception>
    public static string Find(string cluster)
    {
        if (IsPath(cluster))
        {
            return Path.GetFullPath(cluster);
        }

        string path = PathOf(cluster);
        string known = string.Join(", ", Names);
        return File.Exists(path) ? path : throw new CommandException(ExitCode.NotFound,
            $"there is no cluster {cluster} in {Root}{(known.Length > 0 ? $", only {known}" : "")}",
            $"add it: qublk access import FILE --as {cluster}");
    }

    /// <exception cref="CommandException">It is missing or not usable.</exception>
    public static AccessFile Read(string path)
    {
        if (!File.Exists(path))
        {
            throw new CommandException(ExitCode.NotFound, $"there is no access file {path}");
        }

        using var reader = new StreamReader(path);
        AccessFile file = Read(reader, path);
        PrivateFile.CloseToOthers(path);
        return file;
    }

    /// <exception cref="CommandException">It is not usable.</exception>
    public static AccessFile Read(TextReader reader, string source)
    {
        char[] text = new char[MaxCharacters];
        return AccessFile.Parse(new string(text, 0, reader.ReadBlock(text)), source);
    }

    /// <summary>Writes a file, whole or not at all, that only this user can read.</summary>
    public static void Write(string path, AccessFile file)
    {
        _ = Directory.CreateDirectory(Path.GetDirectoryName(path)!, Private | UnixFileMode.UserExecute);
        DurableFile.Replace(path, Encoding.UTF8.GetBytes(file.Text() + "\n"), Private);
    }
}
