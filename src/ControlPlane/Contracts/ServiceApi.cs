using System.Net;
using Ublk.ControlPlane.Metadata;
using static Ublk.ControlPlane.Contracts.PathParameter;

namespace Ublk.ControlPlane.Contracts;

/// <summary>Volumes, systemd units and a floating address that stay together on one node.</summary>
internal static class ServiceApi
{
    /// <summary>All services</summary>
    /// <value>The services</value>
    public static Endpoint<Nothing, IReadOnlyList<ServiceView>> Services { get; } = new($"GET /v1/services");

    /// <summary>Create a service, and give it a host</summary>
    /// <remarks>A volume with a mount point gets ext4 if it has never been attached.</remarks>
    /// <value>The service, which is starting</value>
    public static Endpoint<ServiceRequest, ServiceView> CreateService { get; } =
        new($"POST /v1/services", ServiceRequest.Checked) { Status = HttpStatusCode.Created };

    /// <summary>A service</summary>
    /// <value>The service</value>
    public static Endpoint<Nothing, ServiceView> Service { get; } = new($"GET /v1/services/{ServiceName}");

    /// <summary>A service's state, and the reasons for it</summary>
    /// <value>The findings</value>
    public static Endpoint<Nothing, ServiceExplanation> ExplainService { get; } =
        new($"GET /v1/services/{ServiceName}/explain");

    /// <summary>Replace a service's definition; other parts make its host restart the service</summary>
    /// <value>The service</value>
    public static Endpoint<ServiceDefinition, ServiceView> SetService { get; } =
        new($"PUT /v1/services/{ServiceName}", ServiceRequest.Plain);

    /// <summary>Stop a service on its host, and give it to another node</summary>
    /// <value>The service, which is starting there</value>
    public static Endpoint<ServiceMove, ServiceView> MoveService { get; } =
        new($"POST /v1/services/{ServiceName}/move", ServiceMove.Checked)
        {
            EmptyBody = new(), Role = AccessRole.Operate,
        };

    /// <summary>Stop a service, and detach its volumes</summary>
    /// <value>The service</value>
    public static Endpoint<ServiceMove, ServiceView> StopService { get; } =
        new($"POST /v1/services/{ServiceName}/stop", ServiceMove.Checked)
        {
            EmptyBody = new(), Role = AccessRole.Operate,
        };

    /// <summary>Give a stopped service a host</summary>
    /// <value>The service, which is starting</value>
    public static Endpoint<ServiceMove, ServiceView> StartService { get; } =
        new($"POST /v1/services/{ServiceName}/start", ServiceMove.Checked)
        {
            EmptyBody = new(), Role = AccessRole.Operate,
        };

    /// <summary>Suspend a service's checks and automatic moves</summary>
    /// <value>The service</value>
    public static Endpoint<Nothing, ServiceView> PauseService { get; } =
        new($"POST /v1/services/{ServiceName}/pause") { Role = AccessRole.Operate };

    /// <summary>End a service's pause, and start those of its units that do not run</summary>
    /// <value>The service</value>
    public static Endpoint<Nothing, ServiceView> ResumeService { get; } =
        new($"POST /v1/services/{ServiceName}/resume") { Role = AccessRole.Operate };

    /// <summary>Stop a service and delete it; its volumes stay, detached</summary>
    /// <value>The service is deleted</value>
    public static Endpoint<Nothing, Nothing> DeleteService { get; } =
        new($"DELETE /v1/services/{ServiceName}");
}
