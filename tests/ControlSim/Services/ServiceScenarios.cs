namespace Ublk.ControlSim;

/// <summary>
/// What can happen to a blank volume between a creation's attach and its mkfs, each in an exact order, and
/// what a stalled volume costs. Only the latter has the daemons' loops, and nothing else fails.
/// </summary>
internal sealed class ServiceScenarios(Cluster cluster)
{
    private const string Name = "db";

    private static readonly ServiceVolume s_part = new(Name, "/srv/db");
    private static readonly PeerAttachRequest s_attach = new() { Volume = Name, IsDevice = true };

    private World World => cluster.World;

    private Daemon Asker => cluster.Hosts[0].Daemon!;

    private Host Host => cluster.Hosts[1];

    private Host Other => cluster.Hosts[2];

    private VolumeRecord Volume => cluster.State.Volume(Name)!;

    private bool IsFormatted => !World.Check<ServiceCheck>().Unformatted.Contains(Name);

    public static async Task<bool> RunAllAsync()
    {
        Func<ServiceScenarios, Task>[] all =
        [
            one => one.AnUntouchedVolumeIsFormattedAsync(),
            one => one.AShareIsRefusedAsync(),
            one => one.ASharedVolumeIsNotFormattedAsync(),
            one => one.ARestartedHostFormatsNothingAsync(),
            one => one.AFailedCreationClearsALostAttachmentAsync(),
            one => one.AFailedCreationSparesARestartedHostAsync(),
            one => one.AFailedCreationSparesAnotherAttachmentAsync(),
        ];
        Func<ServiceScenarios, Task> stall = one => one.AStalledVolumeCostsNoOtherAddressAsync();
        bool haveAllPassed = true;
        foreach (Func<ServiceScenarios, Task> scenario in all.Append(stall))
        {
            var world = new World(seed: 1) { RunsLoops = scenario == stall };
            world.Checks.Add(new ServiceCheck(world));
            var cluster = new Cluster(world, "a", nodes: 3);
            cluster.Start();
            world.Time.After(100, () => world.Watch(new ServiceScenarios(cluster).PlayAsync(scenario)));
            world.Time.After(600_000, () => world.Fail("scenario", "a request is not answered"));
            await world.Clock.RunAsync();
            if (world.Failure is { } failure)
            {
                Console.WriteLine($"{failure.Check}: {failure.Text}");
                haveAllPassed = false;
            }
        }

        return haveAllPassed;
    }

    private async Task PlayAsync(Func<ServiceScenarios, Task> scenario)
    {
        _ = await Asker.CallAsync(
            VolumeApi.CreateVolume, new VolumeRequest { Name = Name, SizeBytes = 4 * Block.Bytes });
        _ = World.Check<ServiceCheck>().Unformatted.Add(Name);
        await scenario(this);
        World.Clock.Stop();
    }

    private async Task AnUntouchedVolumeIsFormattedAsync()
    {
        await AttachAsync(Host, s_attach with { IsForService = true });
        Expect(await PrepareAsync() is null && IsFormatted, "an untouched volume is formatted");
    }

    private async Task AShareIsRefusedAsync()
    {
        Host.Services.WhileProbing = async () =>
        {
            foreach (Host to in (Host[])[Other, Host])
            {
                string? refusal = await ExitCodes.ProblemOfAsync(
                    Asker.CallAsync(VolumeApi.ShareVolume.For(Name), new ShareRequest(to.Name)));
                Expect(refusal?.Contains("a service that has not started") == true, "a share is refused");
            }

            return null;
        };
        Expect(await CreateAsync() is null && IsFormatted, "the creation goes on after a refused share");
    }

    // A daemon of release 0.5 sends this share.
    private async Task ASharedVolumeIsNotFormattedAsync()
    {
        await AttachAsync(Host, s_attach with { IsForService = true });
        await AttachAsync(Other, s_attach with { IsShare = true });
        Expect(await PrepareAsync() is not null && !IsFormatted, "a shared volume is not formatted");
    }

    // The new daemon has let another user in, and the metadata shows no new epochs yet.
    private async Task ARestartedHostFormatsNothingAsync()
    {
        await AttachAsync(Host, s_attach with { IsForService = true });
        RestartHost();
        await AttachAsync(Host, s_attach);
        Expect(await PrepareAsync() is not null && !IsFormatted, "a restarted host formats nothing");
        Expect(Volume.Epoch == ClusterRules.EpochsAtOnce, "the restarted host has no new epochs yet");
    }

    private async Task AFailedCreationClearsALostAttachmentAsync()
    {
        Host.Services.WhileProbing = () =>
        {
            Host.Daemon!.Volumes.Find(Name)!.End("its writer has failed");
            return Task.FromResult<string?>("the device is gone");
        };
        Expect(await CreateAsync() is not null && Volume.Attachment is null, "a lost attachment is cleared");
    }

    // The record is still that of the creation's attach, but the new daemon lets other users in.
    private async Task AFailedCreationSparesARestartedHostAsync()
    {
        Host.Services.WhileProbing = () =>
        {
            World.Time.After(0, RestartHost);
            return new TaskCompletionSource<string?>().Task;
        };
        Expect(await CreateAsync() is not null && Volume.Attachment is not null, "a resumed volume stays");
    }

    private async Task AFailedCreationSparesAnotherAttachmentAsync()
    {
        Host.Services.WhileProbing = async () =>
        {
            _ = await Asker.CallAsync(VolumeApi.DetachVolume.For(Name), new DetachRequest());
            await AttachAsync(Host, s_attach);
            return "the device is gone";
        };
        Expect(await CreateAsync() is not null && Volume.Attachment is not null, "another attachment stays");
    }

    private async Task AStalledVolumeCostsNoOtherAddressAsync()
    {
        _ = await Asker.CallAsync(
            VolumeApi.CreateVolume, new VolumeRequest { Name = "web", SizeBytes = 4 * Block.Bytes });
        foreach ((string name, string address) in new[] { (Name, "192.0.2.50"), ("web", "192.0.2.51") })
        {
            _ = await Asker.CallAsync(ServiceApi.CreateService, new ServiceRequest
            {
                Name = name, Volumes = [new(name)], Units = [name], Address = address, Node = Host.Name,
            });
        }

        bool HasAddress(string service) => Host.Services.Starts[service].AddressEndsMs > World.NowMs;
        await World.Time.DelayAsync(15_000);
        Expect(HasAddress(Name), "a service has its address before the stall");
        Host.Daemon!.Volumes.Find(Name)!.IsStalled = true;
        for (int look = 0; look < 300; look++)
        {
            await World.Time.DelayAsync(100);
            Expect(HasAddress("web"), "the other service keeps its address");
        }

        Expect(!HasAddress(Name), "the address of the stalled service expires");
    }

    // Its new epochs are recorded only seconds later.
    private void RestartHost()
    {
        cluster.IsSlow = true;
        Host.Kill();
        Host.Start();
        cluster.Stir();
    }

    // Returns the refusal; null for none.
    private Task<string?> CreateAsync() => ExitCodes.ProblemOfAsync(Asker.CallAsync(
        ServiceApi.CreateService,
        new ServiceRequest { Name = "app", Volumes = [s_part], Units = ["app"], Node = Host.Name }));

    private Task<string?> PrepareAsync() =>
        ExitCodes.ProblemOfAsync(AskAsync(Host, NodeRpcs.PrepareFilesystem, new(s_part, Volume.Id)));

    private Task<AttachmentReport> AttachAsync(Host host, PeerAttachRequest request) =>
        AskAsync(host, NodeRpcs.Attach, request);

    private Task<TReply> AskAsync<TRequest, TReply>(Host host, Rpc<TRequest, TReply> rpc, TRequest request) =>
        Asker.Rpcs.AskAsync(cluster.State.Node(host.Id)!, rpc, request, CancellationToken.None);

    private void Expect(bool isSo, string what)
    {
        if (!isSo)
        {
            World.Fail("expected", what);
        }
    }
}
