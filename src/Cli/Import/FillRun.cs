using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using Spectre.Console;
using Ublk.Backups;
using Ublk.Cli.Apply;
using Ublk.Cli.Backup;
using Ublk.Cli.Snapshot;
using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Snapshots;
using Ublk.Wire.Blocks;

namespace Ublk.Cli.Import;

/// <summary>One run of 'volume create' with a source. It leaves a whole volume or, if it can, none.</summary>
internal sealed class FillRun(AdminSession session, CommandWait wait, VolumeSpec wanted, FillSource source)
{
    private static readonly TimeSpan s_abandonLimit = TimeSpan.FromSeconds(60);

    private string Name => wanted.Name;

    private RepositorySession Repository => new(session.Parse, session.Output, session.Ended);

    /// <summary>Refuses a volume that lacks its contents.</summary>
    public static void RequireFilled(VolumeView volume)
    {
        if (volume.IsPaused == true)
        {
            throw PauseRules.Refusal(volume.Name);
        }

        if (volume.Filling is { } from)
        {
            throw new CommandException(ExitCode.Busy,
                $"volume {volume.Name} exists, and is not yet filled from {from}",
                $"choose another name, or delete it: qublk volume delete {volume.Name}");
        }
    }

    /// <summary>The command that frees a volume's name, and loses nothing if a restore fails then.</summary>
    public static string AsideOf(string volume) => $"'qublk volume rename {volume} {volume}-old'";

    /// <summary>Creates and fills the volume. It replaces what a killed run has left.</summary>
    public async Task<(VolumeView Volume, bool IsNew)> CreateAsync()
    {
        // What is wrong with the options needs no daemon.
        _ = RequestRules.Checked((wanted with
        {
            SizeBytes = wanted.SizeBytes ?? ImagePieces.PageBytes,
            BlockBytes = wanted.BlockBytes ?? ImageFiles.SectorBytes,
        }).ToRequest());
        using Socket claim = await ClaimAsync();
        VolumeView? found = await session.NewestAsync(Name);
        if (found is not null && (found.Filling != source.Name || found.IsPaused == true))
        {
            return (Existing(found), false);
        }

        if (found is null or { Restore.Problem: null } && (found ?? await TryCloneAsync()) is { } clone)
        {
            return (await AwaitAsync(clone), true);
        }

        IFrozenImage image = await source.OpenAsync();
        await using var owned = image;
        VolumeSpec spec = wanted;
        if (image is BackupImage { Manifest.Source.Settings: [_, ..] settings } && !source.SkipsSettings)
        {
            Remark("the volume gets the backup's settings, unless an option says otherwise: " +
                string.Join(", ", settings));
            spec = BackedUpSettings.Under(wanted, settings);
        }

        if (image is BackupImage { Manifest: var manifest } && !source.IsRecovery)
        {
            await TellWhatIsLeftOutAsync(manifest);
        }

        VolumeRequest request =
            RequestFor(spec, image.SizeBytes, image.BlockBytes) with { Filling = source.Name };
        if (image is BackupImage { Manifest.Source: var original })
        {
            request = request with
            {
                HasHashedSerial = BackedUpSettings.HasHashedSerial(original, Name) ? true : null,
                WasEncrypted = BackedUpSettings.WasEncrypted(original) ? true : null,
            };
        }

        if (found is not null)
        {
            Remark($"an earlier run has left volume {Name} unfinished; starting anew");
            await session.Cluster.CallAsync(DataApi.AbandonFill.For(Name, found.Id), session.Ended);
        }

        // Not cancelled: only its answer tells which volume is this run's to delete.
        session.Ended.ThrowIfCancellationRequested();
        VolumeView volume =
            await session.Cluster.CallAsync(VolumeApi.CreateVolume, request, CancellationToken.None);
        try
        {
            return (await FillAsync(image, volume.Id), true);
        }
        catch (Exception failure) when (failure is OperationCanceledException || ExitCodes.Of(failure) is { })
        {
            string left = await AbandonAsync(volume.Id);
            await Repository.RecordDamageAsync(failure);
            throw session.Ended.IsCancellationRequested
                ? new CommandException(ExitCode.Interrupted, $"stopped; {left}")
                : new CommandException(
                    ExitCodes.Of(failure) ?? ExitCode.Failure, $"{failure.Message}; {left}");
        }
    }

    private async Task TellWhatIsLeftOutAsync(Manifest backup)
    {
        if (backup.Source.Group is [_, ..] group)
        {
            Remark($"this backup is one of a group, of {Phrase.And(group)}; to restore all of them, " +
                "see 'qublk backup recover --help'");
        }

        if (source.SkipsSettings || BackedUpPolicies.Of(backup) is not { Schedules: [_, ..] } policies)
        {
            return;
        }

        IReadOnlyList<NamedSchedule> present =
            await session.Cluster.CallAsync(SnapshotApi.Schedules, session.Ended);
        if (policies.LinesFor(backup.Source.Volume, Name, present).ToArray() is [_, ..] lines)
        {
            Remark($"volume {Name} does not get the original's schedules. To set them:\n  " +
                string.Join("\n  ", lines));
        }
    }

    // Tells a run that is alive on this host from one that was killed: the kernel frees an abstract socket's
    // name with its process. A run on another host is taken for dead, and fails when its volume is deleted.
    private async Task<Socket> ClaimAsync()
    {
        ClusterView cluster = await session.Cluster.CallAsync(ClusterApi.Status, session.Ended);
        byte[] key = SHA256.HashData(Encoding.UTF8.GetBytes($"{cluster.Cluster} {Name}"));
        var place = new UnixDomainSocketEndPoint($"\0qublk-fill-{Convert.ToHexStringLower(key)}");
        TimeSpan patience = session.Value(Idempotency.IfNotExists) ? TimeSpan.MaxValue : TimeSpan.Zero;
        return await wait.BrieflyAsync(() => Task.FromResult(TryBind(place)), one => one is null, patience)
            ?? throw new CommandException(ExitCode.Busy,
                $"another command on this host is creating volume {Name}",
                $"{Idempotency.IfNotExists.Name} waits for it");
    }

    private static Socket? TryBind(UnixDomainSocketEndPoint place)
    {
        var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            socket.Bind(place);
            return socket;
        }
        catch (SocketException taken) when (taken.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            socket.Dispose();
            return null;
        }
    }

    // Null if this command must copy: the source is no snapshot, or one that the metadata does not record.
    private async Task<VolumeView?> TryCloneAsync()
    {
        if (source.Snapshot is not { } title)
        {
            return null;
        }

        (string volume, string name) = SnapshotRules.Snapshot(title);
        SnapshotView snapshot = await session.Cluster.CallAsync(
            SnapshotApi.Snapshot.For(volume, name), session.Ended);
        VolumeView original = await session.Cluster.CallAsync(VolumeApi.Volume.For(volume), session.Ended);
        try
        {
            return original.Snapshots is null ? null : await session.Cluster.CallAsync(
                VolumeApi.CreateVolume,
                RequestFor(wanted, snapshot.SizeBytes, original.BlockBytes) with { From = title },
                session.Ended);
        }
        catch (CommandException unrecorded) when (unrecorded.Reason == Reasons.OldProgram)
        {
            return null;
        }
    }

    private async Task<VolumeView> AwaitAsync(VolumeView clone)
    {
        if (clone.Restore is null || wait.IsWaived)
        {
            return clone;
        }

        Remark($"the cluster copies {source.Name} to volume {Name}, also if this command ends");
        clone = await wait.BrieflyAsync(
            ReadAsync, one => one.Restore is { Job: null, Problem: null }, TimeSpan.MaxValue);
        if (clone.Restore?.Job is { } id)
        {
            _ = await session.WatchAsync(
                wait, await session.Cluster.CallAsync(ClusterApi.Job.For(id), session.Ended));
            clone = await ReadAsync();
        }

        return clone.Restore is not { } restore ? clone : throw new CommandException(ExitCode.Failure,
            $"{restore.Problem ?? "its job has failed"}; {await AbandonAsync(clone.Id)}");

        async Task<VolumeView> ReadAsync() => await session.NewestAsync(Name) is { } now && now.Id == clone.Id
            ? now : throw new CommandException(ExitCode.NotFound, $"volume {Name} was deleted meanwhile");
    }

    private VolumeView Existing(VolumeView found)
    {
        RequireFilled(found);
        if (found.Standing != VolumeStanding.Ready)
        {
            throw new CommandException(ExitCode.Busy,
                $"volume {Name} exists already, and is still {ValueWords.Of(found.Standing)}",
                $"see 'qublk volume explain {Name}'");
        }

        // An empty volume of that name, as 'apply' makes in a new cluster, must not pass for a restored one.
        string replace = $"choose another name, or detach it, move it aside with {AsideOf(Name)}, and " +
            "repeat this command" + (source.Name.StartsWith("backup ", StringComparison.Ordinal)
                ? "; to put it back in place, see 'qublk backup recover --help'" : "");
        if (found.Origin != source.Name)
        {
            throw new CommandException(ExitCode.Busy,
                $"volume {Name} exists already, but " + (found.Origin is { } origin
                    ? $"was made from {origin}, not from {source.Name}"
                    : $"nothing shows that it was made from {source.Name}, and it may be empty"),
                found.Origin is null
                    ? $"check its contents first, because releases before 0.5 recorded no source; {replace}"
                    : replace);
        }

        if (!session.Value(Idempotency.IfNotExists))
        {
            throw new CommandException(ExitCode.Busy,
                $"volume {Name} exists already, and was made from {source.Name}",
                $"to accept it as it is now, add {Idempotency.IfNotExists.Name}; {replace}");
        }

        Idempotency.RequireSame(
            $"volume {Name}", wanted.DifferencesOf(found), "to change it, see 'qublk apply --help'");
        return found;
    }

    private VolumeRequest RequestFor(VolumeSpec spec, long sizeBytes, int blockBytes)
    {
        int block = wanted.BlockBytes ?? blockBytes;
        long needed = ImagePieces.RoundUp(sizeBytes, block);
        if (wanted.SizeBytes < needed)
        {
            throw new CommandException(ExitCode.Usage,
                $"{source.Name} needs {ByteSize.Exact(needed)}, but --size is " +
                $"{ByteSize.Exact(wanted.SizeBytes.Value)}",
                "leave it out, or give more");
        }

        if (block != blockBytes)
        {
            Remark($"the volume gets blocks of {block} bytes; a partition table or filesystem that was " +
                $"made for {blockBytes} may not work on it");
        }

        spec = spec with { SizeBytes = wanted.SizeBytes ?? needed, BlockBytes = block };
        return RequestRules.Checked(spec.ToRequest());
    }

    private async Task<VolumeView> FillAsync(IFrozenImage image, string id)
    {
        FillView fill =
            await session.Cluster.CallAsync(DataApi.BeginFill.For(Name), new FillRequest(id), session.Ended);
        Task CopyAsync(Action<double> show) =>
            FillCopy.RunAsync(image, session.Cluster, Name, fill, show, session.Ended);
        string detail = image switch
        {
            QemuImage qemu => $", read as {qemu.Driver}",
            BackupImage backup => $", which is {backup.Id}",
            _ => "",
        };
        Remark($"filling volume {Name} from {source.Name}{detail}; Ctrl-C deletes the volume");
        if (session.Output.Progress(session.Context.Time) is { } progress)
        {
            await progress.AutoClear(true).StartAsync(context =>
            {
                ProgressTask bar = context.AddTask(Name, maxValue: 1);
                return CopyAsync(part => bar.Value = part);
            });
        }
        else
        {
            await CopyAsync(_ => { });
        }

        foreach (WriteWatch watch in (image as IWatchedImage)?.Watches ?? [])
        {
            watch.RequireUnchanged();
        }

        VolumeView filled = await session.Cluster.CallAsync(DataApi.EndFill.For(Name, id), session.Ended);
        if (image is BackupImage restored && filled.FilledMark is { } mark)
        {
            await restored.BequeathAsync(SnapshotRules.Mark(mark), filled.BlockBytes, session.Ended);
        }

        return filled with { FilledMark = null };
    }

    // Returns what has become of the volume.
    private async Task<string> AbandonAsync(string id)
    {
        using var limit = new CancellationTokenSource(s_abandonLimit, session.Context.Time);
        try
        {
            Remark($"deleting the unfinished volume {Name}");
            await session.Cluster.CallAsync(DataApi.AbandonFill.For(Name, id), limit.Token);
            return $"the unfinished volume {Name} is deleted";
        }
        catch (Exception failure) when (failure is OperationCanceledException or CommandException)
        {
            string why = failure is CommandException refusal ? refusal.Problem
                : $"no answer within {s_abandonLimit.TotalSeconds} s";
            return $"volume {Name} remains ({why}); repeat this command, or see " +
                $"'qublk volume explain {Name}'";
        }
    }

    private void Remark(string text)
    {
        if (!session.Output.IsJson)
        {
            session.Output.Remark($"qublk: {text}");
        }
    }
}
