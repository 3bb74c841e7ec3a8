using System.CommandLine;
using Spectre.Console;
using Ublk.Backups;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Uring;

namespace Ublk.Cli.Backup;

/// <summary>One run of a command that uses a repository. It needs no daemon.</summary>
/// <param name="Ended">Cancelled by a signal.</param>
internal sealed record RepositorySession(ParseResult Parse, Output Output, CancellationToken Ended)
{
    private static readonly TimeSpan s_recordLimit = TimeSpan.FromSeconds(20);

    public CommandContext Context => (CommandContext)Parse.InvocationConfiguration;

    /// <summary>The repository as its operator has named it, as words of a command.</summary>
    public string Word => ShellWord.Quote(Address) + (Value(RepositoryOptions.CredentialsFile) is { } file
        ? $" --credentials-file {ShellWord.Quote(file)}" : "");

    private string Address => Parse.GetRequiredValue(RepositoryOptions.Repository);

    /// <summary>Sets what a verb does.</summary>
    /// <param name="whenStopped">What a signal leaves behind.</param>
    /// <param name="body">Its body; returns the exit code.</param>
    public static Command Of(Command command, string whenStopped, Func<RepositorySession, Task<int>> body)
    {
        command.Arguments.Insert(0, RepositoryOptions.Repository);
        command.Options.Add(RepositoryOptions.CredentialsFile);
        command.Run(async (parse, output, ended) =>
        {
            var session = new RepositorySession(parse, output, ended);
            try
            {
                return await body(session);
            }
            catch (DamageException damage)
            {
                await session.RecordDamageAsync(damage);
                throw;
            }
            catch (OperationCanceledException) when (ended.IsCancellationRequested)
            {
                return output.Fail(ExitCode.Interrupted, $"stopped; {whenStopped}");
            }
        });
        return command;
    }

    public T? Value<T>(Option<T> option) => Parse.GetValue(option);

    public IObjectStore OpenStore() =>
        ObjectStores.Open(Address, Value(RepositoryOptions.CredentialsFile), Context.Time);

    public Task<BackupRepository> OpenAsync() => OpenAsync(OpenStore());

    public async Task<BackupRepository> OpenAsync(IObjectStore store)
    {
        try
        {
            return await BackupRepository.OpenAsync(store, Ended);
        }
        catch (CommandException missing) when (missing.Code == ExitCode.NotFound && !Path.Exists(Address) &&
            !Address.Contains('/', StringComparison.Ordinal))
        {
            throw new CommandException(missing.Code,
                $"there is no repository '{Address}' here",
                "the repository comes first, then the volume, and 'qublk backup init REPO' makes one");
        }
    }

    /// <summary>A remark for people. With --json, standard error has nothing but an error.</summary>
    public void Remark(string text)
    {
        if (!Output.IsJson)
        {
            Output.Remark(text);
        }
    }

    /// <summary>Has the operator confirm something, unless --yes was given.</summary>
    /// <exception cref="CommandException">It is not confirmed.</exception>
    public async Task ConfirmAsync(string what)
    {
        if (Value(AdminVerb.Yes))
        {
            return;
        }

        RepositoryOptions.RefuseIf(!Context.HasOperator || Output.IsJson,
            what, "this command cannot ask for confirmation here, so it needs --yes");
        Output.Ask($"{what}; type 'yes' to continue: ");
        if ((await Task.Run(Context.Input.ReadLine, Ended).WaitAsync(Ended))?.Trim() != "yes")
        {
            throw new CommandException(ExitCode.Failure, "that is not 'yes'; nothing was done");
        }
    }

    /// <summary>Does work, with a progress bar on a terminal.</summary>
    public async Task<T> AttendAsync<T>(
        string title, BackupRepository repository, Func<Attendance, Task<T>> work)
    {
        foreach (string flaw in repository.Flaws)
        {
            Remark(flaw);
        }

        var attendance = new Attendance(Context.Time,
            Value(RepositoryOptions.Wait) is { } seconds
                ? TimeSpan.FromSeconds(seconds) : Attendance.UsualWait);
        if (Output.Progress(Context.Time) is not { } progress)
        {
            return await work(attendance with { Remark = Remark });
        }

        // A line that is written beside the bar would be wiped out with it.
        List<string> remarks = [];
        try
        {
            return await progress.AutoClear(true)
                .Columns(new TaskDescriptionColumn(), new ProgressBarColumn(), new PercentageColumn())
                .StartAsync(context =>
                {
                    ProgressTask bar = context.AddTask(title, maxValue: 1);
                    return work(attendance with
                    {
                        Progress = part => (bar.Description, bar.Value) = (title, part),
                        Remark = text =>
                        {
                            remarks.Add(text);
                            bar.Description = Markup.Escape(text);
                        },
                    });
                });
        }
        finally
        {
            remarks.ForEach(Remark);
        }
    }

    /// <summary>Does work under a lock, with a progress bar on a terminal.</summary>
    public Task<T> AttendAsync<T>(
        string title, BackupRepository repository, LockKind kind,
        Func<Attendance, RepositoryLock, Task<T>> work) =>
        AttendAsync(title, repository, async attendance =>
        {
            RepositoryLock held = await RepositoryLock.TakeAsync(repository.Store, kind, attendance, Ended);
            await using (held)
            {
                return await work(attendance, held);
            }
        });

    /// <inheritdoc cref="RecordLossesAsync"/>
    public Task RecordDamageAsync(string repository, IReadOnlyList<string> backups) =>
        RecordLossesAsync(repository, backups, "is damaged");

    /// <summary>The same if a failure is that of a damaged backup.</summary>
    public async Task RecordDamageAsync(Exception failure)
    {
        if (failure is DamageException { Loss: var (repository, backup) })
        {
            await RecordDamageAsync(repository, [backup]);
        }
    }

    /// <summary>
    /// Tells the cluster, if one answers, which of the backups that it shows as the last good ones are lost.
    /// </summary>
    /// <param name="how">Follows a backup's name.</param>
    public async Task RecordLossesAsync(string repository, IReadOnlyList<string> backups, string how)
    {
        if (backups is [])
        {
            return;
        }

        using var limit = new CancellationTokenSource(s_recordLimit, Context.Time);
        try
        {
            using AdminClient cluster = AdminVerb.ClientOf(Parse, Context.Time);
            foreach (VolumeView volume in await cluster.CallAsync(VolumeApi.Volumes, limit.Token))
            {
                if (BackupTables.GoodOnesOf(volume).FirstOrDefault(
                    good => good.Repository == repository &&
                    backups.Contains(good.Backup, StringComparer.Ordinal)) is { Backup: var lost })
                {
                    _ = await RecordAsync(cluster, volume.Name, new BackupOutcome
                    {
                        Repository = repository, Backup = lost, Problem = $"backup {lost} {how}",
                    });
                }
            }
        }
        catch (Exception failure)
            when (failure is CommandException or IOException or OperationCanceledException)
        {
            // These commands need no cluster.
        }
    }

    /// <summary>
    /// Tells the cluster how it went, for 'qublk status'; returns why that has failed, or null.
    /// </summary>
    public async Task<string?> RecordAsync(AdminClient cluster, string volume, BackupOutcome outcome)
    {
        using var limit = new CancellationTokenSource(s_recordLimit, Context.Time);
        try
        {
            _ = await cluster.CallAsync(SnapshotApi.RecordBackup.For(volume), outcome with
            {
                Repository = ScheduleRules.Fitted(outcome.Repository),
                Problem = outcome.Problem is { } problem ? ScheduleRules.Fitted(problem) : null,
            }, limit.Token);
            return null;
        }
        catch (Exception failure)
            when (failure is CommandException or IOException or OperationCanceledException)
        {
            return failure is OperationCanceledException ? "the daemon did not answer" : failure.Message;
        }
    }
}
