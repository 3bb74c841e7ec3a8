using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Services.Host;

/// <summary>
/// The units and mount points that services may use on this host. A service's record comes from the cluster,
/// where a remote access can write it, so only files of the host decide this.
/// </summary>
/// <param name="File">Has one on each line, and is read at each use.</param>
/// <param name="Settled">Those in the daemon's settings.</param>
internal sealed record ServicePermits(string File, IReadOnlyList<string> Settled)
{
    /// <summary>A unit or a mount point as a service's record has it.</summary>
    public static string Plain(string part) =>
        part.StartsWith('/') ? ServiceRules.PlainPath(part) : ServiceRules.FullUnit(part);

    public string[] All() =>
        [.. Settled.Union(Lines().Select(PartIn).OfType<string>(), StringComparer.Ordinal)];

    /// <summary>What this host does not permit, to follow the node's name; null if it permits all.</summary>
    public string? RefusalOf(ServiceDefinition service)
    {
        string[] missing =
            [.. service.AllUnits().Concat(service.Mounts()).Except(All(), StringComparer.Ordinal)];
        return missing is not [string first, ..] ? null
            : $"does not permit the {(first.StartsWith('/') ? "mount point" : "unit")} {first}; run there: " +
                $"qublk service permit {string.Join(' ', missing.Select(Uring.ShellWord.Quote))}";
    }

    /// <summary>Adds plain parts to the file, or removes them. Returns whether that has changed it.</summary>
    /// <exception cref="CommandException">A part is invalid, or only the settings can remove it.</exception>
    public bool Change(string[] parts, bool permits)
    {
        if (parts.Select(part => ProblemOf(part, permits)).OfType<string>().FirstOrDefault() is { } problem)
        {
            throw new CommandException(ExitCode.Usage, problem);
        }

        string[] before = Lines();
        string[] after = permits
            ? [.. before, .. parts.Except(before.Select(PartIn), StringComparer.Ordinal)!]
            : [.. before.Where(line => !parts.Contains(PartIn(line), StringComparer.Ordinal))];
        if (after.Length == before.Length)
        {
            return false;
        }

        _ = Directory.CreateDirectory(Path.GetDirectoryName(File)!);
        DurableFile.Replace(
            File, System.Text.Encoding.UTF8.GetBytes(string.Concat(after.Select(line => $"{line}\n"))),
            UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.GroupRead | UnixFileMode.OtherRead);
        return true;
    }

    private static string? PartIn(string line) =>
        line.Split('#')[0].Trim() is { Length: > 0 } part ? Plain(part) : null;

    private string? ProblemOf(string part, bool permits)
    {
        if (permits)
        {
            return part.StartsWith('/') ? ServiceRules.ProblemOfMount(part)
                : ServiceRules.ProblemOfUnit(part);
        }

        return Settled.Contains(part, StringComparer.Ordinal)
            ? $"the daemon's settings permit {part}; remove it there, and restart the daemon" : null;
    }

    private string[] Lines() => WholeFile.Read(File) is { Length: > 0 } text
        ? text.ReplaceLineEndings("\n").TrimEnd('\n').Split('\n') : [];
}
