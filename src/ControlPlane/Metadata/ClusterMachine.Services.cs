namespace Ublk.ControlPlane.Metadata;

/// <content>Commands for services.</content>
internal static partial class ClusterMachine
{
    private static Change ApplyToService(ClusterState state, ClusterCommand command) => command switch
    {
        DefineService define => Apply(state, define),
        StartService start => Find(state, start.Service, start.Version, out ServiceRecord stopped) ??
            Start(state, stopped),
        ChangeService change => Find(state, change.Service, change.Version, out ServiceRecord service) ??
            Apply(state, service, change),
        PlaceService place => Find(state, place.Service, place.Version, out ServiceRecord service) ??
            Apply(state, service, place),
        DeleteService delete => Find(state, delete.Service, delete.Version, out ServiceRecord service) ??
            Delete(state, service),
        _ => ApplyToStandby(state, command),
    };

    private static Change Apply(ClusterState state, DefineService define)
    {
        if ((ClusterRules.ProblemOfName(define.Service) ?? ServiceRules.ProblemOf(define.Definition))
            is { } problem)
        {
            return Change.Not(CommandStatus.Invalid, problem);
        }

        ServiceRecord? before = state.Service(define.Service);
        if (before is not null && define.Version == 0)
        {
            return Change.Not(CommandStatus.Exists, $"service {define.Service} already exists");
        }

        if (define.Version != 0 && Find(state, define.Service, define.Version, out before) is { } refusal)
        {
            return refusal;
        }

        if (ServiceRules.ConflictOf(state, define.Service, define.Definition) is { } conflict)
        {
            return Change.Not(CommandStatus.Refused, conflict);
        }

        if (before?.HostIn(state) is not null &&
            !before.Definition.Volumes.Select(one => (one.Volume, one.Mount is null))
                .SequenceEqual(define.Definition.Volumes.Select(one => (one.Volume, one.Mount is null))))
        {
            return Change.Not(CommandStatus.Refused,
                $"the volumes of service {before.Name} change only while it is stopped; stop it first: " +
                $"qublk service stop {before.Name}");
        }

        if (state.Node(before?.HostIn(state) ?? 0) is { } host && !define.Definition.Allows(host))
        {
            string both = string.Join(',', [host.Name, .. define.Definition.Hosts!]);
            return Change.Not(CommandStatus.Refused,
                $"service {define.Service} is on node {host.Name}, which would not be among its hosts; " +
                $"allow both first, and then move it: qublk service set {define.Service} --hosts {both}");
        }

        if (before is null && state.Services.Count >= ServiceRules.MaxServices)
        {
            return Change.Not(CommandStatus.Refused, $"there are {state.Services.Count} services already");
        }

        // Release 0.5 places a service anew also for the same definition.
        ulong now = state.Revision + 1;
        bool goesOn = before is not null && before.Definition.RunsAs(define.Definition) &&
            !before.Definition.IsSameAs(define.Definition);
        var service = new ServiceRecord
        {
            Name = define.Service, Definition = define.Definition, DefinedAt = now,
            PlacedAt = goesOn ? before!.PlacedAt : now, ReservedBy = define.ReservedBy,
            IsPaused = before?.IsPaused ?? false, Departure = before?.Departure,
            HasLeftInOrder = before?.HasLeftInOrder ?? true, Version = now,
        };
        return define.Starts && before is null ? Start(state, service) : To(state, service);
    }

    private static Change Start(ClusterState state, ServiceRecord service)
    {
        if (service.HostIn(state) is not null)
        {
            return Change.Nothing;
        }

        VolumeRecord[] volumes = service.VolumesIn(state);
        foreach ((VolumeRecord volume, ServiceVolume part) in volumes.Zip(service.Definition.Volumes))
        {
            if (volume is not { Sharing: null, Attachment: { IsTemporary: false, Nvme: null } attachment } ||
                attachment.Node != volumes[0].Attachment!.Node ||
                (part.Mount is not null && !attachment.IsDevice))
            {
                return Change.Not(CommandStatus.Refused,
                    $"the attachment of volume {volume.Name} has changed meanwhile; repeat the command");
            }
        }

        return To(
            WithVolumes(state, service, volume => volume with
            {
                Failover = FailoverPolicy.Auto, Failovers = null,
                Attachment = volume.Attachment! with { Service = service.Name },
            }),
            service with
            {
                PlacedAt = state.Revision + 1, IsPaused = false, FailedHosts = [], ReservedBy = null,
            });
    }

    private static Change Apply(ClusterState state, ServiceRecord service, ChangeService change)
    {
        if (service.HostIn(state) is null)
        {
            return Change.Not(CommandStatus.Refused,
                $"service {service.Name} is stopped; start it with 'qublk service start {service.Name}'");
        }

        return To(state, service with
        {
            IsPaused = change.IsPaused ?? service.IsPaused,
            Departure = change.Refusal is null ? change.Departure ?? service.Departure : null,
            Refusal = change.Departure is null ? change.Refusal ?? service.Refusal : null,
        });
    }

    private static Change Apply(ClusterState state, ServiceRecord service, PlaceService place)
    {
        if (service.HostIn(state) is not { } host || place.Parts is not { } parts ||
            parts.Any(part => part is null || part.Node != parts[0].Node) ||
            (parts.Count > 0 && !parts.Select(part => part.Volume).SequenceEqual(
                service.Definition.Volumes.Select(one => one.Volume), StringComparer.Ordinal)))
        {
            return Change.Not(CommandStatus.Invalid, "invalid placement of a service");
        }

        // A planned move shows that the service is not flapping, so the pauses between failovers begin anew.
        bool isPlanned = parts is [] or [{ Reason: null }, ..];
        IReadOnlyList<uint> failed = isPlanned ? [] : service.FailedHostsAt(parts[0].NowMs);
        ClusterState free = WithVolumes(state, service, volume => volume with
        {
            Attachment = parts.Count == 0 ? null : volume.Attachment! with { Service = null },
            Failovers = isPlanned ? null : volume.Failovers,
        });
        Change attached = ApplyAll(free, parts, Apply);
        if (attached.State is not { } after)
        {
            return attached;
        }

        return To(
            WithVolumes(after, service, volume => volume.Attachment is not { } given ? volume
                : volume with { Attachment = given with { Service = service.Name } }),
            service with
            {
                PlacedAt = state.Revision + 1, Departure = null, Refusal = null,
                HasLeftInOrder = place.HasLeftInOrder,
                FailedHosts = service.Departure?.Failure is null ? failed : [.. failed.Union([host])],
                FailedAtMs =
                    service.Departure?.Failure is null || isPlanned ? service.FailedAtMs : parts[0].NowMs,
            });
    }

    private static Change Delete(ClusterState state, ServiceRecord service) => service.HostIn(state) is null
        ? Change.To(state with { RecordedServices = [.. state.Services.Where(other => other != service)] })
        : Change.Not(CommandStatus.Refused, $"service {service.Name} was started again meanwhile");

    private static Change? Find(ClusterState state, string name, ulong version, out ServiceRecord service)
    {
        service = state.Service(name)!;
        if (service is null)
        {
            return Change.Not(CommandStatus.NotFound, $"there is no service {name}");
        }

        return service.Version == version ? null
            : Change.Not(CommandStatus.Conflict, $"service {name} has changed meanwhile");
    }

    private static ClusterState WithVolumes(
        ClusterState state, ServiceRecord service, Func<VolumeRecord, VolumeRecord> change) =>
        service.VolumesIn(state).Aggregate(state, (now, volume) => To(now, change(volume)).State!);

    private static Change To(ClusterState state, ServiceRecord service) => Change.To(state with
    {
        RecordedServices =
        [
            .. state.Services.Where(other => other.Name != service.Name)
                .Append(service with { Version = state.Revision + 1 })
                .OrderBy(one => one.Name, StringComparer.Ordinal),
        ],
    });
}
