namespace Ublk.ControlPlane.Contracts;

/// <summary>A request to take over all volumes and services of a node that does not answer.</summary>
/// <param name="To">The node that gets them; absent to choose as for an automatic failover.</param>
/// <param name="IsPlan">Only report what would happen.</param>
internal sealed record TakeoverRequest(string? To = null, bool IsPlan = false)
{
    public static TakeoverRequest Checked(TakeoverRequest request) =>
        request.To is null ? request : request with { To = RequestRules.Node(request.To) };
}

/// <summary>What a takeover would do, or has done.</summary>
/// <param name="Node">The node that does not answer.</param>
/// <param name="Services">Its services.</param>
/// <param name="Volumes">Its attached volumes, except those of services.</param>
internal sealed record TakeoverView(
    string Node, IReadOnlyList<TakeoverPart> Services, IReadOnlyList<TakeoverPart> Volumes);

/// <summary>What a takeover does with one volume or service.</summary>
/// <param name="Name">Its name.</param>
internal sealed record TakeoverPart(string Name)
{
    /// <summary>Its next host; absent if it is not taken over.</summary>
    public string? To { get; init; }

    /// <summary>The system that moves it instead, such as Kubernetes; absent for none.</summary>
    public string? LeftTo { get; init; }

    /// <summary>Why it is not taken over, although it should be; absent if nothing is wrong.</summary>
    public string? Problem { get; init; }
}
