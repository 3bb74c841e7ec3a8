using System.CommandLine;
using Spectre.Console;
using Ublk.Backups;
using Ublk.Common;
using Ublk.ControlPlane.Client;

namespace Ublk.Cli.Backup;

/// <summary>One run of a command that uses a repository. It needs no daemon.</summary>
internal sealed class RepositorySession(ParseResult parse, Output output, CancellationToken ended)
    : RepositoryAccess(((CommandContext)parse.InvocationConfiguration).Time, ended)
{
    public ParseResult Parse => parse;

    public Output Output => output;

    public CommandContext Context => (CommandContext)Parse.InvocationConfiguration;

    public override string Address => Parse.GetRequiredValue(RepositoryOptions.Repository);

    protected override string? CredentialsFile => Value(RepositoryOptions.CredentialsFile);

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

    public override AdminClient Connect() => AdminVerb.ClientOf(Parse, Time);

    /// <summary>With --json, standard error has nothing but an error.</summary>
    public override void Remark(string text)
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

    /// <summary>Shows a progress bar on a terminal.</summary>
    protected override async Task<T> WatchAsync<T>(string title, Func<Attendance, Task<T>> work)
    {
        var attendance = new Attendance(Context.Time,
            Value(RepositoryOptions.Wait) is { } seconds
                ? TimeSpan.FromSeconds(seconds) : Attendance.UsualWait);
        if (Output.Progress(Context.Time) is not { } progress)
        {
            return await work(attendance with { Remark = Remark, Warn = Remark });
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
                        Warn = remarks.Add,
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
}
