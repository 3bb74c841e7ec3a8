namespace Ublk.ControlPlane.Metadata;

/// <summary>A volume of a service.</summary>
/// <param name="Volume">Its name.</param>
/// <param name="Mount">Where its filesystem is mounted; absent if the units use the volume itself.</param>
internal sealed record ServiceVolume(string Volume, string? Mount = null)
{
    public override string ToString() => Mount is null ? Volume : $"{Volume}:{Mount}";
}

/// <summary>What a service consists of.</summary>
internal record ServiceDefinition
{
    public const long UsualStartSeconds = 600, UsualStopSeconds = 120;
    public const int UsualMaxRestarts = 2;

    /// <summary>The volumes, which are always on one node.</summary>
    public required IReadOnlyList<ServiceVolume> Volumes { get; init; }

    /// <summary>Further options for all its mounts, with commas; absent for none.</summary>
    public string? MountOptions { get; init; }

    /// <summary>The systemd units, which start in this order after the mounts, and stop in reverse.</summary>
    public IReadOnlyList<string> Units { get; set; } = [];

    /// <summary>The floating IP address, as ADDRESS[/BITS][@INTERFACE]; absent for none.</summary>
    public string? Address { get; init; }

    /// <summary>Its floating addresses after the first; absent for none.</summary>
    public IReadOnlyList<string>? OtherAddresses { get; init; }

    /// <summary>tcp:PORT, or unit:NAME for a oneshot unit that must succeed; absent for none.</summary>
    public string? Check { get; init; }

    /// <summary>The names of the only nodes that may run it; absent for all.</summary>
    public IReadOnlyList<string>? Hosts { get; init; }

    /// <summary>How long its start may take; absent for 600.</summary>
    public long? StartSeconds { get; init; }

    /// <summary>How long its units may take to stop before they are killed; absent for 120.</summary>
    public long? StopSeconds { get; init; }

    /// <summary>How often systemd may restart one of its units in five minutes; absent for 2.</summary>
    public int? MaxRestarts { get; init; }

    public IEnumerable<string> Mounts() => Volumes.Select(one => one.Mount).OfType<string>();

    public string[] Addresses() => Address is null ? [] : [Address, .. OtherAddresses ?? []];

    /// <summary>The operator's units, with that of the check.</summary>
    public IEnumerable<string> AllUnits() => CheckUnit() is { } check ? Units.Append(check) : Units;

    public string? CheckUnit() => Check?.Split(':', 2) is ["unit", string unit] ? unit : null;

    public int? CheckPort() =>
        Check?.Split(':', 2) is ["tcp", string text] && ushort.TryParse(text, out ushort port) && port > 0
            ? port : null;

    public bool Allows(NodeRecord node) => Hosts?.Contains(node.Name, StringComparer.Ordinal) != false;

    /// <summary>Each part as a text, under the name of its option. The text is empty for none.</summary>
    public (string Key, string Text)[] Describe() =>
    [
        ("volumes", string.Join(' ', Volumes)), ("mount-options", MountOptions ?? ""),
        ("units", string.Join(' ', Units)), ("address", string.Join(' ', Addresses())),
        ("check", Check ?? ""), ("hosts", string.Join(' ', Hosts ?? [])),
        ("start-timeout", $"{StartSeconds ?? UsualStartSeconds}s"),
        ("stop-timeout", $"{StopSeconds ?? UsualStopSeconds}s"),
        ("max-restarts", $"{MaxRestarts ?? UsualMaxRestarts}"),
    ];

    public bool IsSameAs(ServiceDefinition other) => Describe().SequenceEqual(other.Describe());

    /// <summary>Whether a change to another definition needs no restart.</summary>
    public bool RunsAs(ServiceDefinition other) => other.IsSameAs(this with
    {
        Hosts = other.Hosts, StartSeconds = other.StartSeconds, StopSeconds = other.StopSeconds,
        MaxRestarts = other.MaxRestarts,
    });

    /// <summary>A request or a view, with the parts of this definition.</summary>
    public T CopyTo<T>(T target) where T : ServiceDefinition => target with
    {
        Volumes = Volumes, MountOptions = MountOptions, Units = Units, Address = Address,
        OtherAddresses = OtherAddresses, Check = Check, Hosts = Hosts, StartSeconds = StartSeconds,
        StopSeconds = StopSeconds, MaxRestarts = MaxRestarts,
    };
}
