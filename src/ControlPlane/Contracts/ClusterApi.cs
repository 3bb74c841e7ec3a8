using System.Net;
using System.Text.Json;
using static Ublk.ControlPlane.Contracts.PathParameter;

namespace Ublk.ControlPlane.Contracts;

/// <summary>The cluster as a whole: status, settings, jobs, events and load.</summary>
internal static class ClusterApi
{
    /// <summary>A summary of the cluster; also works on a node that belongs to no cluster</summary>
    /// <value>The cluster</value>
    public static Endpoint<Nothing, ClusterView> Status { get; } = new($"GET /v1/status");

    /// <summary>Set the multiple of free space that may be promised to volumes</summary>
    /// <value>The cluster</value>
    public static Endpoint<ClusterChange, ClusterView> ChangeCluster { get; } =
        new($"PATCH /v1/cluster", RequestRules.Checked);

    /// <summary>Replace the certificate authority and the keys of all nodes</summary>
    /// <remarks>
    /// If a node does not answer, the request fails, and the old authorities stay trusted until it is
    /// repeated. Access files go on working, but trust the old authorities until they are created again.
    /// </remarks>
    /// <value>The accesses whose files name the old authorities</value>
    public static Endpoint<Nothing, RotationView> RotateCluster { get; } =
        new($"POST /v1/cluster/rotate") { Status = HttpStatusCode.OK };

    /// <summary>Get a job once it is newer than the given version, or after some seconds</summary>
    /// <value>The job</value>
    public static Endpoint<Nothing, JobView> Job { get; } =
        new($"GET /v1/jobs/{JobId}")
        {
            After = "The version that the caller knows; if omitted, the reply is immediate",
            IsTraced = false,
            EndsAtStop = true,
        };

    /// <summary>Cancel a job</summary>
    /// <remarks>
    /// The job ends as failed, with exit code 1 and a text that begins with "cancelled" and says what stays.
    /// Its unfinished new replicas are removed in the background. A job that has ended is not changed.
    /// </remarks>
    /// <value>The job, which has ended</value>
    public static Endpoint<Nothing, JobView> CancelJob { get; } =
        new($"POST /v1/jobs/{JobId}/cancel") { Status = HttpStatusCode.OK };

    /// <summary>
    /// Get the metadata's versions once its revision is above the given one, or after some seconds
    /// </summary>
    /// <value>The versions</value>
    public static Endpoint<Nothing, WatchView> Watch { get; } =
        new($"GET /v1/watch")
        {
            After = "The revision that the caller knows; if omitted, the reply is immediate",
            IsTraced = false,
            EndsAtStop = true,
            IsOneLine = true,
        };

    /// <summary>Stream events until the client disconnects</summary>
    /// <value>
    /// Each "data" is an EventView, each "id" its number; an event of kind "problem", with a Problem, is the
    /// last one
    /// </value>
    public static Endpoint<Nothing, IAsyncEnumerable<EventView>> Events { get; } =
        new($"GET /v1/events")
        {
            After = "The last event that the caller knows; if omitted, only new events are sent",
            IsTraced = false,
            EndsAtStop = true,
        };

    /// <summary>This document</summary>
    /// <value>The document</value>
    public static Endpoint<Nothing, JsonElement> Openapi { get; } = new($"GET /v1/openapi.json");

    /// <summary>The counters of requests and replicas on all nodes that answer</summary>
    /// <value>The counters</value>
    public static Endpoint<Nothing, LoadView> Load { get; } =
        new($"GET /v1/load")
        {
            IsTraced = false,
            // Indented, the histograms would take several times the bytes, at every round of 'top'.
            IsOneLine = true,
        };
}
