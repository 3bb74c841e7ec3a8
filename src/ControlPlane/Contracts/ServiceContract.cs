using System.Text.Json.Serialization;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>A request to create a service and start it.</summary>
internal sealed record ServiceRequest : ServiceDefinition
{
    /// <summary>Its name.</summary>
    public required string Name { get; init; }

    /// <summary>Its first host; absent for the node that has its volumes, or else for any fit one.</summary>
    public string? Node { get; init; }

    public static ServiceRequest Checked(ServiceRequest request)
    {
        _ = Plain(request);
        _ = RequestRules.Name("service", request.Name);
        _ = ServiceMove.Checked(new(request.Node));
        return request;
    }

    /// <summary>A definition as it is stored.</summary>
    /// <exception cref="CommandException">It is not valid.</exception>
    public static ServiceDefinition Plain(ServiceDefinition given)
    {
        ServiceDefinition plain = given.CopyTo(new ServiceDefinition { Volumes = [] }) with
        {
            Volumes =
            [
                .. given.Volumes.Select(one =>
                    one?.Mount is null ? one! : one with { Mount = ServiceRules.PlainPath(one.Mount) }),
            ],
            Units = [.. given.Units.Select(unit => ServiceRules.FullUnit(unit ?? ""))],
            OtherAddresses = given.OtherAddresses is [] ? null : given.OtherAddresses,
            Hosts = given.Hosts is [] ? null : given.Hosts,
            Check = given.CheckUnit() is { } unit ? $"unit:{ServiceRules.FullUnit(unit)}" : given.Check,
        };
        return ServiceRules.ProblemOf(plain) is { } problem
            ? throw new CommandException(ExitCode.Usage, problem) : plain;
    }
}

/// <summary>A request to give a service a host, or to take it from its host.</summary>
/// <param name="Node">Its next host; absent for any fit one. A stop has none.</param>
/// <param name="IsForced">Whether it leaves its host even if it cannot be stopped there.</param>
internal sealed record ServiceMove(string? Node = null, bool IsForced = false)
{
    public static ServiceMove Checked(ServiceMove request) =>
        request.Node is null ? request : request with { Node = RequestRules.Node(request.Node) };
}

/// <summary>What a service does now.</summary>
internal enum ServiceState
{
    /// <summary>Its host does not answer, or has not seen its last change yet.</summary>
    Unknown,
    Starting,
    Running,
    /// <summary>It is neither checked nor moved, so nobody knows whether it works.</summary>
    Paused,
    Failed,
    Stopping,
    Stopped,
}

/// <summary>Another data node than a service's host.</summary>
/// <param name="Node">Its name.</param>
/// <param name="Problem">Why it cannot take the service now; absent if it can.</param>
internal sealed record SpareHost(string Node, string? Problem = null)
{
    /// <summary>True if it has yet to find out whether it can; else absent.</summary>
    public bool? IsChecking { get; init; }
}

/// <summary>A service as the cluster sees it.</summary>
internal sealed record ServiceView : ServiceDefinition
{
    /// <summary>Its name.</summary>
    public required string Name { get; init; }

    /// <summary>Its host; absent while it has none.</summary>
    public string? Node { get; init; }

    /// <summary>What it does now.</summary>
    public required ServiceState State { get; init; }

    /// <summary>Whether the cluster neither checks it nor moves it by itself.</summary>
    public required bool IsPaused { get; init; }

    /// <summary>Why it does not run, or what it waits for; absent if there is nothing to say.</summary>
    public string? Problem { get; init; }

    /// <summary>The other data nodes that are among its hosts.</summary>
    public required IReadOnlyList<SpareHost> Spares { get; init; }

    /// <summary>The nodes on which it has failed recently.</summary>
    public required IReadOnlyList<string> FailedOn { get; init; }
}

/// <summary>A service's state, and the reasons for it.</summary>
/// <param name="Service">Its definition, host and state.</param>
/// <param name="Findings">Its findings and the problems of its volumes, most severe first.</param>
internal sealed record ServiceExplanation(ServiceView Service, IReadOnlyList<Finding> Findings);

/// <summary>What one node does about a service.</summary>
internal enum ServiceStage
{
    /// <summary>It is not the host, and could not become it.</summary>
    Unfit,
    /// <summary>It is not the host, and could become it.</summary>
    Ready,
    Starting,
    Running,
    Failed,
    Stopping,
    /// <summary>It has stopped the service for its departure.</summary>
    Stopped,
    StopFailed,
}

/// <summary>A node's news of a service, in its heartbeats and its report.</summary>
/// <param name="Version">That of the record on which the node has acted.</param>
/// <param name="Stage">Null if only a newer release knows that stage.</param>
internal sealed record ServiceStatus(
    string Service, ulong Version,
    [property: JsonConverter(typeof(StageConverter<ServiceStage>))] ServiceStage? Stage,
    string? Problem = null)
{
    /// <summary>Whether the address of every earlier host has expired.</summary>
    public bool HasWaited { get; init; }

    /// <summary>The news of a service's host, if it is of the present record.</summary>
    public static ServiceStatus? OfHost(IReadOnlyList<ServiceStatus>? reports, ServiceRecord service) =>
        reports?.FirstOrDefault(one => one.Service == service.Name && one.Version == service.Version);

    /// <summary>The news of another node, if it has checked the present definition.</summary>
    public static ServiceStatus? OfSpare(IReadOnlyList<ServiceStatus>? reports, ServiceRecord service) =>
        reports?.FirstOrDefault(one => one.Service == service.Name && one.Version >= service.DefinedAt &&
            one.Stage is ServiceStage.Ready or ServiceStage.Unfit);

    /// <summary>Why another node cannot become the host, to follow its name; null if it can.</summary>
    public static string? UnfitnessIn(IReadOnlyList<ServiceStatus>? reports, ServiceRecord service) =>
        OfSpare(reports, service) is { } status ? status.Problem : "has not checked the service yet";
}

/// <summary>Asks a node whether it could run a service with this definition.</summary>
/// <param name="ProbesAddress">Whether it must also find that no other machine uses the address.</param>
internal sealed record PeerServiceRequest(string Service, ServiceDefinition Definition, bool ProbesAddress);

/// <summary>A request that only names a service.</summary>
internal sealed record PeerServiceName(string Service);

/// <summary>Whether a command on a node still prepares the start of a service.</summary>
internal sealed record ReservationNews(bool IsHeld);

/// <summary>A node's answer to a <see cref="PeerServiceRequest"/>.</summary>
/// <param name="Problem">Why it cannot, to follow its name; null if it can.</param>
internal sealed record ServiceFitness(string? Problem = null);

/// <summary>Asks a node to make sure that a volume which is attached there can be mounted.</summary>
/// <param name="BlankId">
/// The volume's ID if it was blank before the sender attached it, and so may be formatted; null otherwise.
/// </param>
/// <param name="Options">The service's mount options.</param>
internal sealed record PeerFilesystemRequest(ServiceVolume Volume, string? BlankId, string? Options = null);
