namespace Ublk.ControlPlane.Contracts;

/// <summary>A part of an <see cref="Endpoint"/>'s path.</summary>
/// <param name="Name">What stands in the braces.</param>
/// <param name="Check">Returns a valid value, and throws for any other.</param>
internal sealed record PathParameter(string Name, Func<string?, string> Check)
{
    public static PathParameter VolumeName { get; } = new("name", RequestRules.Volume);

    public static PathParameter NodeName { get; } = new("name", RequestRules.Node);

    public static PathParameter DiskName { get; } = new("disk", name => RequestRules.Name("disk", name));

    public static PathParameter TokenId { get; } = new("id", RequestRules.Token);

    public static PathParameter ReplicaId { get; } = new("id", text => $"{RequestRules.Replica(text)}");

    public static PathParameter JobId { get; } = new("id", text => $"{RequestRules.Job(text)}");

    public static PathParameter LoginName { get; } = new("login", RequestRules.Login);

    public static PathParameter AccessName { get; } = new("access", AccessRequest.NameOf);

    public static PathParameter SnapshotName { get; } = new("snapshot", SnapshotRules.SnapshotName);

    public static PathParameter ScheduleName { get; } =
        new("schedule", name => RequestRules.Name("schedule", name));

    public static PathParameter ServiceName { get; } =
        new("service", name => RequestRules.Name("service", name));

    public static PathParameter ReadingId { get; } = new("reading", SnapshotRules.Reading);

    public static PathParameter FillId { get; } = new("fill", SnapshotRules.Fill);

    public static PathParameter Offset { get; } = Bytes("offset");

    public static PathParameter Length { get; } = Bytes("length");

    public override string ToString() => $"{{{Name}}}";

    private static PathParameter Bytes(string name) =>
        new(name, text => $"{SnapshotRules.Bytes(name, text)}");
}
