using System.ComponentModel;
using Ublk.Common;

namespace Ublk.Backups;

/// <summary>Restores backups on trial, to a scratch file only if a program is to look at it.</summary>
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

    /// <summary>Sums up a trial or a verification; null if all is well.</summary>
    public static CommandException? FailureOf(IReadOnlyList<(BackupState State, string? Refusal)> results)
    {
        if (results.Select(one => one.State).Where(state => !state.IsWhole).ToArray() is [_, ..] damaged)
        {
            string problem = damaged is [var only]
                ? $"backup {only.Backup} is not whole: {only.Problem}"
                : $"{damaged.Length} of {results.Count} backups are not whole";
            return new(
                ExitCode.BadImage, problem, "the next 'backup run' stores again what the volume still has");
        }

        string[] refusals =
        [
            .. from one in results
               where one.Refusal is not null
               select $"backup {one.State.Backup} was restored, but its check failed: {one.Refusal}",
        ];
        return refusals is [] ? null : new(ExitCode.Failure, string.Join("; ", refusals));
    }

    /// <summary>Tries a backup, together with the others of its group.</summary>
    /// <returns>Their states, and why the check program has refused each, if it has.</returns>
    public async Task<List<(BackupState State, string? Refusal)>> RunAsync(
        string name, CancellationToken ended)
    {
        List<(BackupState State, string? Refusal)> results = [];
        List<(Manifest Manifest, PartialFile File)> images = [];
        try
        {
            (Manifest? named, _) = await repository.TryReadAsync(name, ended);
            foreach (string member in named?.Source.Members ?? [name])
            {
                (Manifest? manifest, string? problem) = await repository.TryReadAsync(member, ended);
                if (manifest is null)
                {
                    results.Add((BackupState.Of(member, null, problem ?? "it is gone"), null));
                    continue;
                }

                PartialFile? file = null;
                if (check is not null)
                {
                    string folder = Directory.CreateDirectory(scratch).FullName;
                    file = new PartialFile(Path.Join(folder, "qublk-trial-"), manifest.SizeBytes);
                    images.Add((manifest, file));
                }

                results.Add((await RestoreAsync(manifest, file, ended), null));
            }

            if (check is not null && results.TrueForAll(one => one.State.IsWhole))
            {
                string all =
                    string.Join('\n', images.Select(one => $"{one.Manifest.Source.Volume} {one.File.Name}"));
                foreach ((int place, (Manifest manifest, PartialFile file)) in images.Index())
                {
                    results[place] =
                        (results[place].State, await CheckAsync(check, file.Name, manifest, all, ended));
                }
            }

            return results;
        }
        finally
        {
            images.ForEach(one => one.File.Dispose());
        }
    }

    private async Task<BackupState> RestoreAsync(
        Manifest manifest, PartialFile? file, CancellationToken ended)
    {
        try
        {
            var restoring = new Restoring(repository, manifest, attendance);
            if (file is null)
            {
                await restoring.TryAsync(ended);
            }
            else
            {
                await restoring.TryAsync(file, ended);
            }

            return BackupState.Of(manifest.Id, manifest, null);
        }
        catch (DamageException damage)
        {
            // Finds all damage, and notes it for the next run.
            return await new Verification(repository, attendance).ReadAsync([manifest.Id], ended)
                is [{ IsWhole: false } state] ? state : BackupState.Of(manifest.Id, manifest, damage.Message);
        }
    }

    private static async Task<string?> CheckAsync(
        string program, string image, Manifest manifest, string allImages, CancellationToken ended)
    {
        try
        {
            ChildResult result = await ChildProcess.Piped(program, image)
                .WithEnvironment(
                    ("QUBLK_VOLUME", manifest.Source.Volume), ("QUBLK_BACKUP", manifest.Id),
                    ("QUBLK_IMAGES", allImages))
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
