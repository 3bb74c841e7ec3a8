using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Service;

/// <summary>Commands for services.</summary>
internal sealed class ServiceCommands(CompletionNames names)
{
    // A node checks a new definition at once, and says so with its next report.
    private static readonly TimeSpan s_checkPatience = TimeSpan.FromSeconds(3);

    private static readonly Option<bool> s_force = new("--force")
    {
        Description = "Take the volumes away even if the service cannot be stopped; its processes then get " +
            "I/O errors",
    };

    public Command Build() =>
        new Verb("service", "Keep volumes, units and an address together on one host",
            "The cluster moves a service as a whole when its host fails, shuts down or is maintained. " +
            "Each host permits units and mount points by itself.")
        {
            PermitCommand.Build(), Create(), List(), Explain(), Set(), Move(), Stop(), Start(), Pause(),
            Resume(), Delete(),
        }.AsksDaemon();

    /// <summary>Waits until a service runs, unless --no-wait was given.</summary>
    /// <exception cref="CommandException">It has failed.</exception>
    public static async Task<ServiceView> SettleAsync(
        AdminSession session, CommandWait wait, ServiceView service)
    {
        if (wait.IsWaived)
        {
            return service;
        }

        Task<ServiceView> LookAsync(CancellationToken ended) =>
            session.Cluster.CallAsync(ServiceApi.Service.For(service.Name), ended);
        ServiceView now = await wait.UntilAsync(service, LookAsync, one =>
            one.State is ServiceState.Unknown or ServiceState.Starting or ServiceState.Stopping
                ? $"service {one.Name} does not run yet" : null);
        if (now.State == ServiceState.Failed)
        {
            throw new CommandException(ExitCode.Failure,
                $"service {now.Name} has failed on node {now.Node}: {now.Problem}",
                $"the cluster goes on trying, see 'qublk service explain {now.Name}'");
        }

        return await wait.BrieflyAsync(
            () => LookAsync(session.Ended), one => one.Spares.Any(spare => spare.IsChecking == true),
            s_checkPatience);
    }

    private Command Create()
    {
        (Argument<string> name, ServiceOptions options) = (names.Service(), new());
        Option<string?> node =
            names.NodeOption("Its first host (default: the node that has its volumes, or any)");
        var create = new Verb("create", "Create a service and start it",
            "A volume with a mount point gets an ext4 filesystem if it has never been attached. No other " +
            "volume is ever formatted.",
            examples:
            [
                "service create pg --volume pg:/srv/pg --unit postgresql@17-main --address 192.0.2.50/24 " +
                    "--check tcp:5432",
            ])
        {
            name,
        };
        options.AddTo(create, names, needsVolume: true).Add(node);
        create.Add(Idempotency.IfNotExists);
        return create.Changes(session => CreateAsync(session, ServiceOptions.RequestOf(
            session.Value(name), options.Read(session, null), session.Value(node))));
    }

    private static async Task<int> CreateAsync(AdminSession session, ServiceRequest request)
    {
        bool mayExist = session.Value(Idempotency.IfNotExists);
        ServiceView? service = mayExist ? await FindAsync(session, request.Name) : null;

        // The request waits for a creation that has begun, or continues one that was interrupted.
        if (service is null or { Node: null, State: ServiceState.Starting })
        {
            try
            {
                service = await session.Cluster.CallAsync(ServiceApi.CreateService, request, session.Ended);
                return await AnswerAsync(session, isChanged: true, service);
            }
            catch (CommandException refused) when (refused.Reason == Reasons.Exists && mayExist)
            {
                // A simultaneous command has created it.
                service =
                    await session.Cluster.CallAsync(ServiceApi.Service.For(request.Name), session.Ended);
            }
        }

        Idempotency.RequireSame($"service {service.Name}", ServiceOptions.DifferencesOf(service, request),
            "see 'qublk service set --help'");
        return await AnswerAsync(session, isChanged: false, service);
    }

    private static Command List() => new Command("list", "List all services").Runs(
        async session => session.Answer(
            await session.Cluster.CallAsync(ServiceApi.Services, session.Ended),
            AdminJson.Default.IReadOnlyListServiceView, ServiceTables.List));

    private Command Explain()
    {
        Argument<string> name = names.Service();
        return new Verb("explain", "Show a service, why it is in its state, and what to do",
            examples: ["service explain pg"])
        {
            name,
        }.Runs(async session => session.Answer(
            await session.Cluster.CallAsync(
                ServiceApi.ExplainService.For(session.Value(name)), session.Ended),
            AdminJson.Default.ServiceExplanation, ServiceTables.Explanation));
    }

    private Command Set()
    {
        (Argument<string> name, ServiceOptions options) = (names.Service(), new());
        var set = new Verb("set", "Change the parts or the limits of a service",
            "Each option replaces what the service has, and 'none' removes a part. New parts restart the " +
            "service; new hosts and limits do not. The volumes change only while the service is stopped.",
            examples: ["service set pg --unit postgresql@17-main --unit pgbouncer"])
        {
            name,
        };
        return options.AddTo(set, names, needsVolume: false).Changes(async session =>
        {
            ServiceView before =
                await session.Cluster.CallAsync(ServiceApi.Service.For(session.Value(name)), session.Ended);
            ServiceDefinition wanted = options.Read(session, before);
            return await AnswerAsync(session, !wanted.IsSameAs(before),
                await session.Cluster.CallAsync(
                    ServiceApi.SetService.For(before.Name), wanted, session.Ended));
        });
    }

    private Command Move()
    {
        var node = new Argument<string?>("NODE")
        {
            Description = "Its next host (default: any that can run it)", Arity = ArgumentArity.ZeroOrOne,
        };
        node.CompletionSources.Add(_ => names.Nodes);
        Command move = Change(
            new("move", "Stop a service, and start it on another node", examples: ["service move pg beta"]),
            ServiceApi.MoveService, session => new(session.Parse.GetValue(node), session.Value(s_force)));
        move.Add(node);
        move.Add(s_force);
        return move;
    }

    private Command Stop() => Change(
        new("stop", "Stop a service, and detach its volumes", examples: ["service stop pg"]) { s_force },
        ServiceApi.StopService, session => new(IsForced: session.Value(s_force)));

    private Command Start()
    {
        Option<string?> node = names.NodeOption("Its host (default: the node that has its volumes, or any)");
        return Change(
            new("start", "Start a stopped service", examples: ["service start pg"]) { node },
            ServiceApi.StartService, session => new(session.Value(node)));
    }

    private Command Pause() => Change(
        new("pause", "Suspend the checks and failovers of a service",
            "The service goes on running, and you can stop and start its units by hand.",
            examples: ["service pause pg"]),
        ServiceApi.PauseService, _ => Nothing.Value);

    private Command Resume() => Change(
        new("resume", "End the pause of a service", examples: ["service resume pg"]),
        ServiceApi.ResumeService, _ => Nothing.Value);

    private Command Delete()
    {
        Argument<string> name = names.Service();
        return new Verb("delete", "Stop a service and delete it, but not its volumes",
            examples: ["service delete pg"])
        {
            name, AdminVerb.Yes, Idempotency.IfExists,
        }.Changes(async session =>
        {
            string service = session.Value(name);
            if (await FindAsync(session, service) is { Node: { } host })
            {
                session.Confirm($"service {service} will be stopped on node {host}", "service", service);
            }

            bool isChanged = await session.RemoveAsync(
                () => session.Cluster.CallAsync(ServiceApi.DeleteService.For(service), session.Ended),
                async () => await FindAsync(session, service) is not null);
            return session.Answer(isChanged, service, isChanged
                ? $"service {service} is deleted; its volumes keep their data"
                : $"there is no service {service}");
        });
    }

    private Command Change<T>(Verb verb, Endpoint<T, ServiceView> endpoint, Func<AdminSession, T> request)
    {
        Argument<string> name = names.Service();
        verb.Add(name);
        return verb.Changes(async session =>
        {
            ServiceView? before =
                session.Output.IsJson ? await FindAsync(session, session.Value(name)) : null;
            ServiceView after = await session.Cluster.CallAsync(
                endpoint.For(session.Value(name)), request(session), session.Ended);
            return await AnswerAsync(
                session, (before?.Node, before?.IsPaused) != (after.Node, after.IsPaused), after);
        });
    }

    private static async Task<int> AnswerAsync(AdminSession session, bool isChanged, ServiceView service)
    {
        using var wait = new CommandWait(session);
        return session.Answer(
            isChanged, await SettleAsync(session, wait, service), AdminJson.Default.ServiceView,
            ServiceTables.Outcome);
    }

    private static Task<ServiceView?> FindAsync(AdminSession session, string name) =>
        Idempotency.FindAsync(() => session.Cluster.CallAsync(ServiceApi.Service.For(name), session.Ended));
}
