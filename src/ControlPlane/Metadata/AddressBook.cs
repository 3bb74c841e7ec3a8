using System.Net;
using System.Text.Json;
using Ublk.Common;
using Ublk.ControlPlane.Raft;
using Ublk.Wire.Ids;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// The current addresses of all nodes. The metadata and its log name a node by its first address, which never
/// changes. Current addresses are kept outside the log, because the voters need them to elect a leader.
/// Any thread.
/// </summary>
/// <param name="directory">Where it is kept; null for nowhere, in the simulator.</param>
/// <param name="state">What the node knows of the cluster.</param>
internal sealed class AddressBook(string? directory, Func<ClusterState> state)
{
    /// <summary>The name of the file.</summary>
    public const string FileName = "addresses.json";

    private readonly Lock _lock = new();
    private volatile NodeContact[] _contacts =
        directory is null ? [] : Read(Path.Combine(directory, FileName));
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private bool _isSaved = true;

    /// <summary>All contacts, sorted by node; the same object until one changes.</summary>
    public NodeContact[] Contacts => _contacts;

    /// <summary>Completes at the next change.</summary>
    public Task Changed => Volatile.Read(ref _changed).Task;

    /// <summary>A node's contact; its first address if it has never sent one.</summary>
    public NodeContact Of(NodeRecord node) => Of(node.Id, node.Address);

    /// <inheritdoc cref="Of(NodeRecord)"/>
    public NodeContact Of(uint node, string firstAddress) =>
        Array.Find(_contacts, one => one.Node == node) ?? new NodeContact(node, firstAddress, null, 0, 0);

    /// <summary>The contact of the newest node with a first address; null if there is no such node.</summary>
    public NodeContact? Find(string firstAddress) =>
        state().Nodes.LastOrDefault(node => node.Address == firstAddress) is { } found ? Of(found) : null;

    /// <summary>The level that a node has last announced; null if it never has.</summary>
    public int? LastLevelOf(NodeRecord node) => Of(node).Level is > 0 and int level ? level : null;

    /// <summary>The current address of the node with a first address.</summary>
    public string Resolve(string firstAddress) => Find(firstAddress)?.Address ?? firstAddress;

    /// <summary>A node's record with its current address in place of the first one.</summary>
    public NodeRecord Current(NodeRecord node) => node with { Address = Of(node).Address };

    /// <summary>Finds a voter by its name in the log.</summary>
    public VoterRoute RouteTo(EndPoint voter) => Find(NodePorts.OfLog(voter)) is { } contact
        ? new VoterRoute(NodePorts.Log(contact.Address), new NodeId(contact.Node))
        : new VoterRoute(voter, null);

    /// <summary>Records a changed contact as the newest one of its node.</summary>
    /// <param name="contact">A contact from this book, with changes or without.</param>
    /// <param name="now">Orders the changes of nodes that have not heard of each other's.</param>
    public void Update(NodeContact contact, DateTimeOffset now)
    {
        if (!_contacts.Contains(contact))
        {
            Merge([contact with { Version = Math.Max(contact.Version + 1, now.ToUnixTimeMilliseconds()) }]);
        }
    }

    /// <summary>Adopts the contacts that are valid, and newer than the known ones.</summary>
    public void Merge(IEnumerable<NodeContact> heard)
    {
        lock (_lock)
        {
            // The numbers of nodes only rise, so a lower one without a record belongs to a forgotten node.
            HashSet<uint> known = [.. state().Nodes.Select(node => node.Id)];
            uint last = known.DefaultIfEmpty().Max();
            bool MayExist(NodeContact one) => known.Count == 0 || known.Contains(one.Node) ||
                (one.Node > last && one.Node - last <= ClusterRules.MaxNodes);

            NodeContact[] merged =
            [
                .. _contacts.Concat(heard.Where(IsValid)).Where(MayExist).OrderBy(one => one.Node)
                    .ThenByDescending(one => one.Version).DistinctBy(one => one.Node),
            ];
            if (!merged.SequenceEqual(_contacts))
            {
                (_contacts, _isSaved) = (merged, false);
                Interlocked.Exchange(ref _changed, new(TaskCreationOptions.RunContinuationsAsynchronously))
                    .SetResult();
            }

            _isSaved = _isSaved || directory is null || TrySave(Path.Combine(directory, FileName));
        }
    }

    private static bool IsValid(NodeContact? contact) =>
        contact is { Address: { } address } &&
        NodePorts.Normalize(address) == address &&
        (contact.DataAddress is not { } data || NodePorts.Normalize(data) == data);

    private static NodeContact[] Read(string path)
    {
        NodeContact[]? read;
        try
        {
            read = !File.Exists(path) ? []
                : JsonSerializer.Deserialize(File.ReadAllText(path), MetadataJson.Default.NodeContactArray);
        }
        catch (JsonException)
        {
            read = null;
        }

        return read is not null && read.All(IsValid) ? read : throw new CommandException(ExitCode.BadImage,
            $"{path} is damaged",
            "remove it. If addresses have changed since the nodes joined, start the daemon once with " +
            "--address and --peers");
    }

    // A full disk must not stop the daemon. The next exchange with another node tries again.
    private bool TrySave(string path)
    {
        try
        {
            DurableFile.Replace(
                path, JsonSerializer.SerializeToUtf8Bytes(_contacts, MetadataJson.Default.NodeContactArray),
                UnixFileMode.UserRead | UnixFileMode.UserWrite);
            return true;
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }
}
