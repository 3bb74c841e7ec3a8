namespace Ublk.Frontend.Nvme;

/// <summary>
/// Keeps other machines with the host's NQN from a subsystem. It goes by the metadata's record and by what
/// this node has seen since, so that no host waits for a leader. Used on the volume's loop.
/// </summary>
internal sealed class MachineCheck
{
    private uint _namespace;
    private NvmeMachine? _recorded;
    private NvmeMachine? _known;
    private (Guid Id, string Address)? _learned;

    /// <summary>
    /// The news for the metadata, oldest first, because one may be all that links the next to the machine.
    /// Any thread.
    /// </summary>
    public IReadOnlyList<NvmeSighting> Sightings { get; private set; } = [];

    public void Follow(NvmeExport? export)
    {
        (uint namespaceId, NvmeMachine? recorded) = (export?.Namespace ?? 0, export?.Machine);
        if (namespaceId == _namespace && ReferenceEquals(recorded, _recorded))
        {
            return;
        }

        IReadOnlyList<NvmeSighting> kept = namespaceId == _namespace && recorded is not null ? Sightings : [];
        (_namespace, _recorded, _known, Sightings) = (namespaceId, recorded, recorded, []);

        // Restored metadata may have forgotten the present connection, and must be told again.
        _learned = null;
        foreach (NvmeSighting seen in kept)
        {
            Add(seen);
        }
    }

    public bool Admits(NvmeConnect connect) =>
        _known?.Admits(connect.Origin.Id, connect.Origin.Address) != false;

    /// <summary>Learns from a connection that has an I/O queue.</summary>
    /// <param name="isServed">Only the writer knows which of two machines has used the volume.</param>
    /// <param name="rival">See <see cref="NvmeSighting.Rival"/>.</param>
    public void Learn(NvmeConnect connect, bool isServed, string? rival = null)
    {
        if ((rival is not null || _learned != connect.Origin) && (isServed || _known is not null))
        {
            _learned = connect.Origin;
            Add(new(_namespace, connect.Origin.Id, connect.Origin.Address, rival));
        }
    }

    private void Add(NvmeSighting seen)
    {
        NvmeMachine after = NvmeMachine.After(_known, seen);
        if (after != _known)
        {
            (_known, Sightings) = (after, NvmeMachine.With(Sightings, seen));
        }
    }
}
