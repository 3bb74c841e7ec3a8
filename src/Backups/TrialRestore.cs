using System.ComponentModel;
using Ublk.Common;

namespace Ublk.Backups;

/// <summary>Restores backups to a scratch file, and has the operator's program look at each.</summary>
/// <param name="scratch">The directory of the file.</param>
/// <param name="check">The program, which gets the file's path; null for none.</param>
internal sealed class TrialRestore(
    BackupRepository repository, string scratch, string? check, Attendance attendance)
{
    private const int LinesShown = 5;
    private const int CharactersKept = 4096;

    /// <summary>Finds a program as a shell does, so that a mistake shows before hours of restoring.</summary>
    /// <exception cref="CommandException">There is none.</exception>
    public static string FindProgram(string name) =>
        (name.Contains('/', StringComparison.Ordinal) ? [Path.GetFullPath(name)]
            : (Environment.GetEnvironmentVariable("PATH") ?? "")
                .Split(':', StringSplitOptions.RemoveEmptyEntries)
                .Select(folder => Path.GetFullPath(Path.Join(folder, name))))
        .FirstOrDefault(path => File.Exists(path) && (File.GetUnixFileMode(path) &
            (UnixFileMode.UserExecute | UnixFileMode.GroupExecute | UnixFileMode.OtherExecute)) !=
            UnixFileMode.None)
        ?? throw new CommandException(ExitCode.Usage,
            $"--check: '{name}' is not an executable file",
            "it gets the image as its only argument, so put a command with options into a script");

    /// <summary>Tries one backup.</summary>
    /// <returns>Its state, and why the check program has refused it, if it has.</returns>
    public async Task<(BackupState State, string? Refusal)> RunAsync(string name, CancellationToken ended)
    {
        (Manifest? manifest, string? problem) = await repository.TryReadAsync(name, ended);
        if (manifest is null)
        {
            return (BackupState.Of(name, null, problem ?? "it is gone"), null);
        }

        string folder = Directory.CreateDirectory(scratch).FullName;
        using var file = new PartialFile(Path.Join(folder, "qublk-trial-"), manifest.SizeBytes);
        try
        {
            await new Restoring(repository, manifest, attendance).TryAsync(file, ended);
        }
        catch (DamageException damage)
        {
            // Finds all damage, and notes it for the next run.
            IReadOnlyList<BackupState> states =
                await new Verification(repository, attendance).ReadAsync([name], ended);
            return (states is [{ IsWhole: false } state]
                ? state : BackupState.Of(name, manifest, damage.Message),
                null);
        }

        return (BackupState.Of(name, manifest, null),
            check is null ? null : await CheckAsync(check, file.Name, manifest, ended));
    }

    private static async Task<string?> CheckAsync(
        string program, string image, Manifest manifest, CancellationToken ended)
    {
        try
        {
            ChildResult result = await ChildProcess.Piped(program, image)
                .WithEnvironment(("QUBLK_VOLUME", manifest.Source.Volume), ("QUBLK_BACKUP", manifest.Id))
                .RunAsync(default, CharactersKept, Timeout.InfiniteTimeSpan, TimeProvider.System, ended);
            string lines = string.Join(" | ", result.LastLines(LinesShown));
            return result.ExitCode == 0 ? null
                : $"{program} ended with exit code {result.ExitCode}{(lines.Length == 0 ? "" : ": ")}{lines}";
        }
        catch (Win32Exception failure)
        {
            return $"{program} cannot be run: {ChildProcess.ReasonOf(failure)}";
        }
    }
}
