using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Volume;

/// <summary>The verb <c>volume resolve</c>.</summary>
internal static class ResolveCommand
{
    public static Command Build(CompletionNames names)
    {
        Argument<string> name = names.Volume();
        var keep = new Option<bool>("--keep")
        {
            Description = "Make it an ordinary volume with its present contents, which may be partly written",
        };
        var resume = new Option<bool>("--resume")
        {
            Description = "Let its standby, rollback or clone go on, which overwrites its present contents",
        };
        return new Verb("resolve", "End a volume's pause after a recovery of the metadata",
            "A recovery pauses standbys and unfinished restores, because they may have newer data than the " +
            "metadata knows. The volumes of a group are resolved together.",
            examples: ["volume resolve db --keep"])
        {
            name, keep, resume, AdminVerb.Yes,
        }.Changes(session => session.Value(keep) != session.Value(resume)
            ? RunAsync(session, session.Value(name), new ResolutionRequest(session.Value(resume)))
            : throw new CommandException(
                ExitCode.Usage, "give either --keep or --resume", "see 'qublk volume resolve --help'"));
    }

    private static async Task<int> RunAsync(AdminSession session, string volume, ResolutionRequest request)
    {
        ResolutionView result = await session.Cluster.CallAsync(
            VolumeApi.ResolveVolume.For(volume), request with { IsPlan = true }, session.Ended);
        if (result.Volumes.Count > 0)
        {
            session.Confirm(
                !request.Resumes
                    ? $"the contents of {Phrase.And(result.Volumes)} will be used as they are, although " +
                        "they may be partly written"
                    : $"the contents of {Phrase.And(result.Volumes)} will be overwritten, and no snapshot " +
                        "keeps what was written in the time that the metadata has forgotten",
                "volume", volume);
            result =
                await session.Cluster.CallAsync(VolumeApi.ResolveVolume.For(volume), request, session.Ended);
        }

        using var wait = new CommandWait(session);
        if (result.Job is { } begun && !wait.IsWaived)
        {
            result = result with { Job = await session.WatchAsync(wait, begun) };
        }

        string volumes = Phrase.And(result.Volumes);
        string text = result switch
        {
            { Job: { Stage: JobStage.Failed } failed } =>
                throw new CommandException(JobWatch.CodeOf(failed), failed.Step),
            { Volumes.Count: 0 } => $"volume {volume} is not paused",
            { Job: { Stage: JobStage.Running } job } => $"resumed {volumes}; wait for it: qublk job {job.Id}",
            _ when !request.Resumes => $"kept the contents of {volumes}; check them before you use them",
            _ => $"resumed {volumes}; see 'qublk volume explain {volume}'",
        };
        return session.Answer(
            result.Volumes.Count > 0, result, AdminJson.Default.ResolutionView,
            (_, output) => output.Say(text));
    }
}
