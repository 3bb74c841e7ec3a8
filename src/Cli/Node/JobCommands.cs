using System.CommandLine;
using System.CommandLine.Parsing;
using Ublk.Cli.Help;
using Ublk.Cli.Standby;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Node;

/// <summary>The verb <c>job</c>: watches, lists and cancels the cluster's background work.</summary>
internal static class JobCommands
{
    public static Command Build(CompletionNames names)
    {
        // The parser would demand a required argument before 'list' too.
        var id = new Argument<ulong>("ID")
        {
            Description = "Number of the job", Arity = ArgumentArity.ZeroOrOne,
        };
        var job = new Verb("job", "List background jobs, or watch or cancel one",
            "With an ID, the command shows the job's progress, and exits with the job's exit code.",
            examples: ["job list", "job 4 --timeout 10m", "job cancel 4"])
        {
            id, List(id), Cancel(id, names),
        };
        job.Validators.Add(result =>
        {
            if (result.GetResult(id) is not { Tokens.Count: > 0 } &&
                !result.Children.OfType<CommandResult>().Any())
            {
                result.AddError("Required argument 'ID' missing for command: 'job'");
            }
        });
        return job.AsksDaemon().BeginsWork().Runs(async session => await session.FollowAsync(
            await session.Cluster.CallAsync(ClusterApi.Job.For(session.Value(id)).Since(0), session.Ended),
            isChanged: null));
    }

    private static Command List(Argument<ulong> watched)
    {
        var list = new Verb("list", "List the running and recently finished jobs",
            examples: ["job list --json"]);
        list.Validators.Add(result =>
        {
            if (result.GetResult(watched) is { Tokens.Count: > 0 })
            {
                result.AddError("give either a job's ID or 'list'");
            }
            else if (((CommandResult)result.Parent!).Children.OfType<OptionResult>()
                .FirstOrDefault(one => !one.Implicit && CommandWait.Owns(one.Option)) is { } given)
            {
                result.AddError($"{given.Option.Name} does not apply to 'list'");
            }
        });
        return list.Runs(async session =>
        {
            ClusterView cluster = await session.Cluster.CallAsync(ClusterApi.Status, session.Ended);
            return session.Answer(cluster.Jobs, AdminJson.Default.IReadOnlyListJobView, (jobs, output) =>
            {
                AdminTables.JobList(jobs, output);
                StandbyTables.Switches(StandbyTables.Among(cluster.Volumes), output);
            });
        });
    }

    private static Command Cancel(Argument<ulong> watched, CompletionNames names)
    {
        var id = new Argument<ulong>("ID")
        {
            Description = "Number of the job", Arity = ArgumentArity.ZeroOrOne,
        };
        var standby = new Option<string?>("--switch")
        {
            Description = "Call off the planned switch to this standby. Its source may stay read-only",
            HelpName = "VOLUME",
        };
        standby.CompletionSources.Add(_ => names.Volumes);
        var cancel = new Verb("cancel", "Cancel a job, or call off a planned switch",
            "The job ends as failed, and the command says what stays of its work. Unfinished new replicas " +
            "are removed in the background. A job that has ended is not changed.",
            examples: ["job cancel 4", "job cancel --switch db"])
        {
            id, standby,
        };
        cancel.Validators.Add(result =>
        {
            bool hasId = result.GetResult(id) is { Tokens.Count: > 0 };
            if (result.GetResult(watched) is { Tokens.Count: > 0 })
            {
                result.AddError("give the job's ID after 'cancel'");
            }
            else if (hasId == (result.GetResult(standby) is not null))
            {
                result.AddError("give either a job's ID or --switch VOLUME");
            }
        });
        return cancel.Changes(session => session.Value(standby) is { } volumes
            ? StandbyCommands.CancelSwitchAsync(session, volumes) : CancelAsync(session, session.Value(id)));
    }

    private static async Task<int> CancelAsync(AdminSession session, ulong id)
    {
        JobView before = await session.Cluster.CallAsync(ClusterApi.Job.For(id), session.Ended);
        JobView job = await session.Cluster.CallAsync(ClusterApi.CancelJob.For(id), session.Ended);

        // It may have ended by itself between the two requests.
        bool isChanged = before.Stage == JobStage.Running && job.Stage == JobStage.Failed;
        return session.Answer(isChanged, job, AdminJson.Default.JobView, (_, output) =>
            output.Say($"job {job.Id} ({job.Title}){(isChanged ? "" : " had already ended")}: {job.Step}"));
    }
}
