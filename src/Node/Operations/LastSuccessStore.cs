using System.Text.Json.Serialization;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;

namespace Ublk.Node.Operations;

/// <summary>When scrubs and drills last succeeded.</summary>
/// <param name="Scrubs">By the volume's ID, which a later volume of the same name does not have.</param>
/// <param name="Drills">By the scenario's name.</param>
internal sealed record Successes(
    IReadOnlyDictionary<string, DateTimeOffset> Scrubs, IReadOnlyDictionary<string, DateTimeOffset> Drills)
{
    public static Successes None { get; } = new(Times([]), Times([]));

    public static Successes OfScrub(string volume, DateTimeOffset at) =>
        None with { Scrubs = Times([new(volume, at)]) };

    public static Successes OfDrill(string scenario, DateTimeOffset at) =>
        None with { Drills = Times([new(scenario, at)]) };

    /// <summary>Adds news, and drops the volumes that a state no longer has.</summary>
    public Successes With(Successes news, ClusterState state)
    {
        var volumes = state.Volumes.Select(volume => volume.Id).ToHashSet(StringComparer.Ordinal);
        return new Successes(
            Times(Scrubs.Where(scrub => volumes.Contains(scrub.Key)).Concat(news.Scrubs)),
            Times(Drills.Concat(news.Drills)));
    }

    // The last entry wins, not the latest time: a clock that was once far ahead must not stick.
    private static Dictionary<string, DateTimeOffset> Times(
        IEnumerable<KeyValuePair<string, DateTimeOffset>> entries) => entries
        .GroupBy(entry => entry.Key, StringComparer.Ordinal)
        .ToDictionary(same => same.Key, same => same.Last().Value, StringComparer.Ordinal);
}

/// <summary>
/// Keeps in a file the successes of which this node was told. Several nodes are told of each, so it outlasts
/// any one of them. The metadata does not hold them: a new command would wait until all nodes are updated.
/// Any thread.
/// </summary>
internal sealed class LastSuccessStore
{
    private readonly Lock _writing = new();
    private readonly KeptValue<Successes> _file;
    private volatile Successes _known;

    /// <summary>Reads the file in a data directory.</summary>
    public LastSuccessStore(string data)
    {
        _file = new(Path.Combine(Path.GetFullPath(data), "successes.json"), SuccessJson.Default.Successes);
        _known = _file.Read() is { Scrubs: not null, Drills: not null } read ? read : Successes.None;
    }

    /// <summary>Tells a node of successes.</summary>
    public static Rpc<Successes, Nothing> Rpc { get; } =
        new("v1/successes", SuccessJson.Default.Successes, SuccessJson.Default.Nothing)
        {
            Limit = NodeReportQuery.LongLimit,
        };

    /// <summary>Never waits for the disk.</summary>
    public Successes Known => _known;

    /// <summary>Tells the host of a volume, and the nodes of its replicas, of a clean scrub.</summary>
    public static Task TellScrubAsync(IClusterNode teller, VolumeRecord volume, DateTimeOffset at) =>
        TellAsync(teller, Successes.OfScrub(volume.Id, at), node =>
            volume.Attachment?.Node == node || volume.Replicas.Any(replica => replica.Node == node));

    /// <summary>Tells all nodes of a drill that passed.</summary>
    public static Task TellDrillAsync(IClusterNode teller, string scenario, DateTimeOffset at) =>
        TellAsync(teller, Successes.OfDrill(scenario, at), _ => true);

    /// <summary>Adds news. Blocks.</summary>
    /// <exception cref="IOException">They are known, but only until the daemon ends.</exception>
    public void Add(Successes news, ClusterState state)
    {
        lock (_writing)
        {
            _known = _known.With(news, state);
            _file.Keep(_known);
        }
    }

    // A node that is down keeps its older time; queries take the latest of all.
    private static async Task TellAsync(IClusterNode teller, Successes news, Func<uint, bool> isTold) =>
        await Task.WhenAll(teller.Metadata.State.Nodes.Where(node => node.IsMember && isTold(node.Id))
            .Select(Task (node) => teller.Rpcs.AskAsync(node, Rpc, news, CancellationToken.None)))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(Successes))]
[JsonSerializable(typeof(Nothing))]
internal sealed partial class SuccessJson : JsonSerializerContext;
