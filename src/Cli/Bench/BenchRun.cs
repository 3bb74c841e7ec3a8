using Ublk.Cli.Apply;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Cli.Bench;

/// <summary>One benchmark: the volume, its cleanup however that ends, and then the local disk.</summary>
/// <param name="plan">What to do; its span fits the volume.</param>
/// <param name="survey">The volume before the run.</param>
/// <param name="tell">Receives each step as it begins.</param>
internal sealed class BenchRun(
    AdminClient cluster, BenchPlan plan, BenchSurvey survey, Action<string> tell, TimeProvider time)
{
    // The server forgets a client a moment after it has left.
    private static readonly TimeSpan s_detachLimit = TimeSpan.FromSeconds(2);

    private readonly List<string> _notes = [];
    private readonly List<string> _leftovers = [];
    private readonly List<WorkloadResult> _results = [];
    private bool _hasWritten;

    private string Name => plan.Volume;

    /// <summary>Runs it.</summary>
    /// <exception cref="CommandException">It has failed or was stopped; says what it left behind.</exception>
    public async Task<BenchReport> RunAsync(CancellationToken ended)
    {
        using FileHandle turn = TakeTurn();
        AttachmentView attachment;
        try
        {
            attachment = await AttachAndMeasureAsync(ended);
            if (_leftovers.Count > 0)
            {
                throw new CommandException(ExitCode.Failure, "the run has ended");
            }

            await MeasureDiskAsync(ended);
        }
        catch (OperationCanceledException) when (ended.IsCancellationRequested)
        {
            throw Ending(ExitCode.Interrupted, "interrupted");
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is { } code)
        {
            throw Ending(code, failure.Message);
        }

        var replicas = new ReplicaLayout(
            survey.Volume.WriteQuorum, survey.Replicas.Any(one => one.Node == survey.Node),
            [
                .. survey.Replicas.Where(one => one.Node != survey.Node)
                    .Select(one => new PeerDistance(one.Node, one.RoundTripUs)),
            ]);
        if (!replicas.HasLocalReplica)
        {
            _notes.Add($"node {survey.Node} holds no replica, so its disk gives only an estimate for the " +
                "replicas' disks");
        }

        if (survey.Volume.Acknowledges == Acknowledgement.Applied && BenchVerdict.HasCheapFlushes(_results))
        {
            _notes.Add("a flush costs this disk little; if the other nodes' disks are alike, commits are " +
                $"faster from the next attach after: qublk volume set {Name} --ack durable");
        }

        return new BenchReport
        {
            Volume = Name, Node = survey.Node, Frontend = attachment.Device is null ? "nbd" : "ublk",
            SpanBytes = plan.SpanBytes, Seconds = plan.Duration.TotalSeconds, HasWritten = _hasWritten,
            DiskDirectory = survey.ReplicaDirectory, Replicas = replicas, Workloads = _results,
            Notes = _notes, Verdict = BenchVerdict.Of(_results, replicas),
        };
    }

    private CommandException Ending(ExitCode code, string why) => new(code, string.Join("; ",
        _hasWritten && _leftovers.Count == 0 ? [why, "what was written reads as zeros again"]
            : (string[])[why, .. _leftovers]));

    // Two benchmarks on a node would measure each other, and one might detach the other's volume.
    private FileHandle TakeTurn()
    {
        FileHandle directory = FileHandle.Open(survey.ReplicaDirectory, FileAccess.Read);
        if (directory.TryLock(isExclusive: true) == -Errno.EAGAIN)
        {
            directory.Dispose();
            throw new CommandException(ExitCode.Busy,
                $"another benchmark is running on node {survey.Node}",
                "wait until it has ended");
        }

        return directory;
    }

    private async Task<AttachmentView> AttachAndMeasureAsync(CancellationToken ended)
    {
        VolumeView volume = survey.Volume;
        bool isDetached = volume.Attachment is null || volume.Attachment.Requested?.HasFrontends() == false;
        if (isDetached)
        {
            // Not cancelled: the attach might complete after the cleanup has looked for it.
            tell("attaching");
            volume = await cluster.CallAsync(
                VolumeApi.AttachVolume.For(Name), new AttachRequest { Nbd = survey.Socket },
                CancellationToken.None);
        }

        try
        {
            AttachmentView attachment = Usable(volume.Attachment);
            if (!isDetached && volume.Health != "healthy")
            {
                _notes.Add($"the volume is {volume.Health}; see 'qublk volume explain {Name}'");
            }

            if (PolicyCauses.Describe(volume.LimitIops ?? 0, volume.LimitBytesPerSecond ?? 0) is { } limit)
            {
                _notes.Add($"the volume is limited to {limit}");
            }

            await MeasureVolumeAsync(attachment, ended);
            return attachment;
        }
        finally
        {
            // That includes the attachment of a benchmark that was killed.
            if (isDetached || IsOwn(volume.Attachment))
            {
                await CleanAsync(DetachAsync,
                    $"volume {Name} is still attached; detach it with 'qublk volume detach {Name}'");
            }
        }
    }

    private bool IsOwn(AttachmentView? attachment) => attachment?.Node == survey.Node &&
        VolumeAccess.AddressOf(attachment.Nbd)?.SocketPath == survey.Socket;

    private AttachmentView Usable(AttachmentView? attachment) => attachment switch
    {
        { Node: var node } when node != survey.Node => throw new CommandException(
            ExitCode.Busy, $"volume {Name} is attached to node {node}", "run this command there"),
        { VhostUser: not null } or { Nvme: not null } => throw new CommandException(ExitCode.Busy,
            $"volume {Name} is served only to {(attachment.Nvme is null ? "a guest" : "an NVMe host")}",
            $"measure it there, or detach it first with 'qublk volume detach {Name}'"),
        null or { Stage: not PrimaryStage.Serving } or { Device: null, Nbd: null } =>
            throw new CommandException(ExitCode.Busy,
                $"volume {Name} is not served to clients now",
                $"see 'qublk volume explain {Name}'"),
        { Device: null } when VolumeAccess.AddressOf(attachment.Nbd) is null =>
            throw new CommandException(ExitCode.Busy,
                $"volume {Name} is served only with TLS, for which this command has no certificate",
                $"detach it first with 'qublk volume detach {Name}'"),
        _ => attachment,
    };

    private async Task MeasureVolumeAsync(AttachmentView attachment, CancellationToken ended)
    {
        using var access = new VolumeAccess(Name, attachment, time);

        // The survey counts only once nobody else can write. The earlier one spares the users of a volume
        // with data from being kept out even for a moment.
        string? refusal =
            (attachment.Requested?.IsReadOnly == true ? "the volume is attached read-only" : null) ??
            WriteRules.Refusal(plan, survey.Replicas) ??
            await access.ClaimAsync(cluster, ended) ??
            WriteRules.Refusal(
                plan, (await cluster.CallAsync(VolumeApi.SurveyVolume.For(Name), ended)).Replicas);
        if (refusal is not null)
        {
            if (plan.Overwrites)
            {
                throw new CommandException(ExitCode.Busy, $"nothing was written: {refusal}");
            }

            _notes.Add($"only reads were measured: {refusal}");
            _notes.Add("ranges that were never written are read without the disk, and so look faster");
            await access.ShareAsync();
        }

        await using LoadGenerator load =
            await LoadGenerator.StartAsync($"volume {Name}", plan.SpanBytes, access.PortOn, time);
        ended.ThrowIfCancellationRequested();
        _hasWritten = refusal is null;
        try
        {
            if (_hasWritten)
            {
                tell("volume: filling the span");
                await load.FillAsync(ended);
            }

            foreach (Workload one in plan.Workloads.Where(
                workload => _hasWritten || workload.Kind == WorkloadKind.Read))
            {
                tell($"volume: {one}");
                if (one.Kind != WorkloadKind.Read)
                {
                    await RequireAloneAsync(access);
                }

                Figures figures = await load.MeasureAsync(one, plan.Duration, ended);
                _results.Add(new WorkloadResult(one.Kind, one.SizeBytes, one.Depth, figures, Disk: null));
            }
        }
        finally
        {
            if (_hasWritten)
            {
                await ZeroAsync(access, load);
            }
        }
    }

    private static async Task RequireAloneAsync(VolumeAccess access)
    {
        if (await access.OtherUserAsync() is { } user)
        {
            throw new CommandException(ExitCode.Busy, user);
        }
    }

    private Task ZeroAsync(VolumeAccess access, LoadGenerator load) => CleanAsync(
        async () =>
        {
            await RequireAloneAsync(access);
            await load.ZeroAsync();
        },
        $"test data remains in the first {Sizes.Format(plan.SpanBytes)} of volume {Name}; a run with " +
        "--overwrite and the same span zeroes it");

    private async Task DetachAsync()
    {
        // An operator may have attached it anew meanwhile.
        AttachmentView? now =
            (await cluster.CallAsync(VolumeApi.Volume.For(Name), CancellationToken.None)).Attachment;
        if (IsOwn(now) || (now?.HasFrontends() == false && now.Node == survey.Node))
        {
            CommandException? busy = await Polling.AskAsync<CommandException?>(
                TryDetachAsync, refusal => refusal is not null, s_detachLimit, time);
            if (busy is not null)
            {
                throw busy;
            }
        }
    }

    private async Task<CommandException?> TryDetachAsync()
    {
        try
        {
            _ = await cluster.CallAsync(
                VolumeApi.DetachVolume.For(Name), new DetachRequest(), CancellationToken.None);
            return null;
        }
        catch (CommandException busy) when (busy.Code == ExitCode.Busy)
        {
            return busy;
        }
    }

    // A failed cleanup must hide neither the reason for the end nor the next cleanup.
    private async Task CleanAsync(Func<Task> clean, string leftover)
    {
        try
        {
            await clean();
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            _leftovers.Add($"{leftover} (the cleanup failed: {failure.Message})");
        }
    }

    private async Task MeasureDiskAsync(CancellationToken ended)
    {
        try
        {
            tell("disk: filling the scratch file");
            using FileHandle file = ScratchFile.Create(survey.ReplicaDirectory, plan.SpanBytes);
            await using LoadGenerator load = await LoadGenerator.StartAsync("the scratch file",
                plan.SpanBytes, (loop, done) => new FileBenchPort(file, loop, done), time);
            await load.FillAsync(ended);
            for (int i = 0; i < _results.Count; i++)
            {
                Workload workload = _results[i].Workload;
                tell($"disk: {workload}");
                _results[i] = _results[i] with
                {
                    Disk = await load.MeasureAsync(workload, plan.Duration, ended),
                };
            }
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            _notes.Add($"the disk was not measured: {failure.Message}");
        }
    }
}
