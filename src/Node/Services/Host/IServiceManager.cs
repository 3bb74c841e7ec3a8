using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Services.Host;

/// <summary>That a service was started on this host, and not stopped since. It outlasts the daemon.</summary>
/// <param name="PlacedAt">That of the record with which it was started.</param>
/// <param name="HasVolumes">Whether the attachments on which it was started still exist.</param>
/// <param name="HasAddress">Whether its address has been leased since.</param>
internal sealed record LocalStart(ulong PlacedAt, bool HasVolumes, bool HasAddress);

/// <summary>
/// What services need of their host: systemd, mounts and addresses. It decides nothing. A method that
/// returns a nullable text says what went wrong, or returns null.
/// </summary>
internal interface IServiceManager
{
    /// <summary>The services that have units here.</summary>
    IEnumerable<string> Installed { get; }

    LocalStart? StartOf(string service);

    Task<bool> IsShuttingDownAsync();

    /// <summary>Why this host cannot run a service, to follow the node's name.</summary>
    Task<string?> UnfitnessAsync(PeerServiceRequest request);

    /// <summary>Makes sure that an attached volume has a filesystem, and is mounted nowhere else.</summary>
    /// <param name="options">The mount options that the filesystem must take.</param>
    /// <param name="isBlank">Whether the volume has never been written, and so may be formatted.</param>
    Task<string?> PrepareAsync(ServiceVolume part, string? options, bool isBlank);

    /// <summary>Writes or replaces the units of a service; null removes them.</summary>
    Task<string?> InstallAsync(string service, ServiceDefinition? definition);

    /// <summary>Starts what does not run yet, in order.</summary>
    /// <param name="over">Ends the wait, but not what systemd has begun.</param>
    Task<string?> StartAsync(ServiceRecord service, CancellationToken over);

    /// <summary>Stops the operator's units and the address in order, and leaves the mounts.</summary>
    Task<string?> StopUnitsAsync(string service, CancellationToken over);

    /// <summary>Stops it in order. It counts as started until that has succeeded.</summary>
    Task<string?> StopAsync(string service, CancellationToken over);

    /// <summary>Kills those of the operator's units and of their parts that hold up a stop.</summary>
    /// <returns>Their names; null for none.</returns>
    Task<string?> KillAsync(string service);

    Task<ServiceTrouble?> CheckAsync(ServiceRecord service, CancellationToken over);

    /// <summary>Lets a service run its units and have its address from now on, for so long.</summary>
    /// <param name="units">Null leaves that lease as it is.</param>
    /// <param name="address">The same.</param>
    void Renew(string service, TimeSpan? units, TimeSpan? address);
}
