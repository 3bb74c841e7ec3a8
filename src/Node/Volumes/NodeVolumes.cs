using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Uring;
using Ublk.Wire;

namespace Ublk.Node.Volumes;

/// <summary>The volumes that are attached to a node. Any thread.</summary>
internal sealed partial class NodeVolumes(VolumeServices host)
{
    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(200);

    // Wait for the cleanup of an earlier attachment; it takes longer only if the metadata has no leader.
    private static readonly TimeSpan s_leftLimit = TimeSpan.FromSeconds(30);

    // By volume.
    private readonly SerialQueue _changes = new();
    private readonly Lock _lock = new();
    private readonly Dictionary<string, ServedVolume> _attached = new(StringComparer.Ordinal);

    // Attachments that are requested but not served yet, and the last epochs of ended attachments.
    private readonly Dictionary<string, ServedVolume?> _begun = new(StringComparer.Ordinal);
    private readonly Dictionary<string, (string Id, ulong Epoch)> _ended = new(StringComparer.Ordinal);

    // Why each lost volume was lost, by volume id; its device may still be in use here.
    private readonly SortedDictionary<string, string> _lost = new(StringComparer.Ordinal);

    // Work that must end before a volume is served here: the cleanup after an earlier daemon, or the request
    // for new epochs after an earlier attachment.
    private readonly Dictionary<string, Task> _left = new(StringComparer.Ordinal);

    private CancellationToken _ending;

    /// <summary>Whether this node can create block devices.</summary>
    public bool HasDevices => host.HasDevices;

    public Nvme.NvmeVolumes Nvme => host.Nvme;

    /// <summary>The attachments now.</summary>
    public ServedVolume[] All
    {
        get
        {
            lock (_lock)
            {
                return [.. _attached.Values];
            }
        }
    }

    /// <summary>
    /// Resumes the volumes that were attached here before the daemon restarted, each in the background.
    /// </summary>
    /// <param name="ending">Ends the wait for the metadata.</param>
    /// <returns>The metadata by which it has decided.</returns>
    public ClusterState Resume(CancellationToken ending)
    {
        _ending = ending;

        // No link may be left that would lead to the new device of another volume.
        foreach (string name in host.Run.Volumes())
        {
            LeftFrontendsOf(name).ForgetDeadDevice();
        }

        ClusterState state = host.Metadata.State;
        lock (_lock)
        {
            foreach (VolumeRecord volume in state.Volumes.Where(
                one => IsHere(one) && !host.Run.IsStandby(one.Name)))
            {
                Keep(ServedVolume.Resume(host, volume));
            }

            foreach (string name in host.Run.Volumes().Where(name => Find(name) is null))
            {
                _left[name] = ResumeOrDropAsync(name, ending);
            }
        }

        return state;
    }

    /// <summary>
    /// Serves the volumes that the cluster attaches to this node automatically, and those that
    /// <see cref="Resume"/> has missed.
    /// </summary>
    /// <param name="atStart">What <see cref="Resume"/> has returned.</param>
    /// <param name="ending">Stops following.</param>
    public async Task FollowAsync(ClusterState atStart, CancellationToken ending)
    {
        while (!ending.IsCancellationRequested)
        {
            ClusterState state = host.Metadata.State;
            bool isPending = false;
            foreach (VolumeRecord volume in state.Volumes)
            {
                isPending |=
                    AttachmentRules.IsGiven(volume.Attachment, host.Node, host.Nonce) && !TryTake(volume);
            }

            // A voter that catches up may show an attach without the detach that has followed it.
            if (state.Volumes.Any(volume => WasMissed(volume, atStart)))
            {
                ClusterState newest = await ReadAsync(ending);
                foreach (VolumeRecord volume in newest.Volumes.Where(one => WasMissed(one, atStart)))
                {
                    isPending |= !TryTake(volume);
                }
            }

            Task changed = host.Metadata.ChangedAsync(state.Revision, ending);
            if (isPending)
            {
                _ = await Task.WhenAny(changed, Task.Delay(s_lookPause, host.Time, ending));
            }
            else
            {
                await changed;
            }
        }
    }

    /// <summary>Attaches a volume; does nothing if it is already attached with the same options.</summary>
    /// <exception cref="CommandException">The volume cannot be attached; nothing was changed.</exception>
    public Task<AttachmentReport> AttachAsync(
        PeerAttachRequest request, CancellationToken cancellationToken) =>
        _changes.RunAsync(request.Volume, async () =>
        {
            if (request.IsShare || Find(request.Volume) is { Loss: null })
            {
                await AwaitOutdatedAsync(request.Volume, cancellationToken);
            }

            if (Find(request.Volume) is { Loss: not null } lost)
            {
                await lost.Gone.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                Forget(lost);
            }

            await LeftOf(request.Volume).WaitAtMostAsync(s_leftLimit, host.Time, cancellationToken);
            if (FindOrBegin(request.Volume) is { } there)
            {
                if (request.IsDevice && there.Frontends.DeviceEnd is { } end)
                {
                    throw new CommandException(ExitCode.Failure,
                        $"volume {request.Volume} is attached, but {end.Reason}",
                        end.AdviceFor(request.Volume));
                }

                AttachmentRules.RequireNotReserved(host.Metadata.State, request, there.IsForService);
                bool isTaken = AttachmentRules.KeepsClients(request) &&
                    await TryTakeFromPartnerAsync(request.Volume, cancellationToken);
                return isTaken || there.IsAs(request) ? await there.ReportAsync()
                    : throw new CommandException(ExitCode.Busy,
                        $"volume {request.Volume} is attached here with different options",
                        $"detach it first: qublk volume detach {request.Volume}");
            }

            try
            {
                ServedVolume attachment =
                    await (request.IsShare ? ServedVolume.ShareAsync(host, request, Begin)
                    : ServedVolume.StartAsync(host, request, Begin, cancellationToken));
                Keep(attachment);
                return await attachment.ReportAsync() with { IsNew = true };
            }
            finally
            {
                EndBegun(request.Volume);
            }
        });

    /// <summary>Detaches a volume; does nothing if it is not attached here.</summary>
    /// <param name="request">The volume, and whether to use force.</param>
    public Task DetachAsync(PeerDetachRequest request) => _changes.RunAsync(request.Volume, async () =>
    {
        if (Find(request.Volume) is { } there &&
            !AttachmentRules.Spares(request, there.IsForService, there.IsAs))
        {
            AttachmentRules.RequireNoService(host.Metadata.State.Volume(request.Volume));
            await CheckSharingAsync(request);

            // Until the metadata has the end, a turn that arrives must not attach the volume again.
            Begin(request.Volume, null);
            try
            {
                await there.DetachAsync(request);
                Forget(there);
            }
            finally
            {
                EndBegun(request.Volume);
            }
        }
    });

    /// <summary>Begins to compare the replicas of a volume.</summary>
    /// <exception cref="CommandException">It is not attached here.</exception>
    public void Scrub(PeerScrubRequest request)
    {
        try
        {
            (Find(request.Volume) ?? throw new CommandException(
                ExitCode.NotFound, $"volume {request.Volume} is not attached here")).Scrubber.Start();
        }
        catch (InvalidOperationException refused)
        {
            throw new CommandException(ExitCode.Busy, refused.Message);
        }
    }

    /// <inheritdoc cref="VolumeFrontends.ReserveExportAsync"/>
    /// <exception cref="CommandException">The volume is not attached here.</exception>
    public Task<int> ReserveExportAsync(string volume) => (Find(volume) ?? throw new CommandException(
        ExitCode.NotFound, $"volume {volume} is not attached here")).Frontends.ReserveExportAsync();

    /// <summary>The status of the attachments, including those that are still starting.</summary>
    public async Task<IReadOnlyList<AttachmentReport>> ReportAsync(ReportScope? only = null)
    {
        ServedVolume[] begun;
        lock (_lock)
        {
            begun = [.. _begun.Values.OfType<ServedVolume>().Except(_attached.Values)];
        }

        return await Task.WhenAll(All.Concat(begun).Where(one => only is null || one.Id == only.Volume)
            .Select(one => one.ReportAsync()));
    }

    /// <summary>Lost volumes that this daemon had served or had found at startup.</summary>
    public IReadOnlyList<LostVolume> Lost
    {
        get
        {
            lock (_lock)
            {
                return [.. _lost.Select(pair => new LostVolume(pair.Key, pair.Value))];
            }
        }
    }

    /// <summary>A short status text for the service manager.</summary>
    public string Doing
    {
        get
        {
            ServedVolume[] all = All;
            int served = all.Count(one => one is { IsServed: true, Loss: null });
            string serves = $"serves {served} volume{(served == 1 ? "" : "s")}";
            return served == all.Length ? serves : $"{serves}, recovers {all.Length - served}";
        }
    }

    /// <summary>The attached volumes, as reported in heartbeats.</summary>
    public async Task<IReadOnlyList<HeldVolume>> HeldAsync()
    {
        ServedVolume[] all = All;
        AttachmentReport[] reports = await Task.WhenAll(all.Select(one => one.ReportAsync()));
        return [.. all.Zip(reports, static (one, report) => new HeldVolume(
            one.Name, one is { IsServed: true, Loss: null } && report.HookProblem is null,
            [.. report.Places.Where(place => place.Stage == ReplicaStage.InSync)
                .Select(place => place.Place)])
        {
            // A writer that serves before the volume does has frontends that failed, or that lack a quorum.
            IsStuck = report.HookProblem is not null || (!one.IsServed && !report.IsResuming &&
                report.Stage is PrimaryStage.Claiming or PrimaryStage.Failed or PrimaryStage.Serving)
                ? true : null,
        })];
    }

    /// <summary>Stops serving at shutdown; devices wait for the next daemon.</summary>
    public async Task LeaveAsync()
    {
        await _changes.DrainAsync();
        await Task.WhenAll(All.Select(one => _changes.RunAsync(one.Name, async () =>
        {
            if (Find(one.Name) == one)
            {
                await one.LeaveAsync();
            }
        })));
    }

    /// <summary>An attachment, by its volume's name and ID.</summary>
    /// <exception cref="CommandException">The volume is not attached here.</exception>
    public ServedVolume Required(string volume, string id) => Find(volume) is { } found && found.Id == id
        ? found : throw new CommandException(ExitCode.Busy,
            $"volume {volume} has left its host", "try again");

    public ServedVolume? Find(string volume)
    {
        lock (_lock)
        {
            return _attached.GetValueOrDefault(volume);
        }
    }

    private Task LeftOf(string volume)
    {
        lock (_lock)
        {
            return _left.GetValueOrDefault(volume) ?? Task.CompletedTask;
        }
    }

    private VolumeFrontends LeftFrontendsOf(string volume) =>
        new(host, new PeerAttachRequest { Volume = volume, IsDevice = true });

    private bool IsHere(VolumeRecord volume) => volume.AttachmentOn(host.Node.Value) is not null;

    // A host that loses its power right after an attach boots with metadata that lack the attachment. An
    // older attachment, as recovered metadata may show, is not one of those.
    private bool WasMissed(VolumeRecord volume, ClusterState atStart) =>
        volume.Attachment is { } attachment && attachment.Node == host.Node.Value &&
        attachment.Nonce != host.Nonce && Find(volume.Name) is null &&
        (atStart.Volume(volume.Name) is not { } known || known.Id != volume.Id ||
            attachment.Epoch > known.Epoch);

    // If the daemon was killed soon after an attach, the local metadata may be older than the attachment. In
    // that case, ask the cluster whether the volume is still attached here. A standby always asks.
    private async Task ResumeOrDropAsync(string name, CancellationToken ending)
    {
        ClusterState state = host.Metadata.State;
        bool isNew = state.Volume(name)?.Epoch >= host.Run.ServerOf(name)?.Epoch &&
            !host.Run.IsStandby(name);
        state = isNew ? state : await ReadAsync(ending);
        if (state.Volume(name) is { } volume && IsHere(volume))
        {
            Keep(ServedVolume.Resume(host, volume));
        }
        else
        {
            await DropAsync(name, AttachmentRules.LossOf(name, state));
        }
    }

    private Task<ClusterState> ReadAsync(CancellationToken ending) => new Retry(s_lookPause, host.Time)
        .CallAsync(() => host.Metadata.ReadAsync(ending), failure => failure is MetadataException, ending);

    private async Task DropAsync(string volume, string why)
    {
        host.Tell(volume, EventKinds.Lost, $"{why}; its device here fails every request, and is removed");
        Lose(volume, why);
        try
        {
            await LeftFrontendsOf(volume).DropAsync();
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            VolumeLog.Failed(host.Log, volume, failure);
        }

        await host.Hook.StopAsync(volume);
        host.Run.ForgetServer(volume);
    }

    private void Lose(string volume, string why)
    {
        lock (_lock)
        {
            _lost[host.Metadata.State.Volume(volume)?.Id ?? ""] = why;
        }
    }

    private void Keep(ServedVolume attachment)
    {
        lock (_lock)
        {
            _attached[attachment.Name] = attachment;
            _ = _lost.Remove(attachment.Id);
        }

        Background.Start($"service of volume {attachment.Name}", ForgetWhenGoneAsync(attachment));
    }

    private async Task ForgetWhenGoneAsync(ServedVolume attachment)
    {
        try
        {
            await attachment.Gone;
        }
        finally
        {
            Forget(attachment);
        }

        // A detach may have crossed the start of a service, and then the metadata has refused it.
        await _changes.RunAsync(attachment.Name, () => Task.CompletedTask);
        await Polling.WhileAsync(
            () => RetakeAsync(attachment.Id, attachment.LastEpoch, attachment.IsAbandoned),
            s_lookPause, host.Time, _ending);
    }

    private void Forget(ServedVolume attachment)
    {
        lock (_lock)
        {
            if (_attached.GetValueOrDefault(attachment.Name) == attachment)
            {
                _ = _attached.Remove(attachment.Name);
                _ended[attachment.Name] = (attachment.Id, attachment.LastEpoch);
                if (attachment is { Loss: { } why, HasNvmeHost: false, HasLeftInOrder: false })
                {
                    _lost[attachment.Id] = why;
                }
            }
        }

        attachment.Dispose();
    }
}
