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

    /// <summary>The latest news for the metadata; null for none. Any thread.</summary>
    public NvmeSighting? Sighting { get; private set; }

    public void Follow(NvmeExport? export)
    {
        (uint namespaceId, NvmeMachine? recorded) = (export?.Namespace ?? 0, export?.Machine);

        // Restored metadata may have forgotten the machine, and must be told again.
        if (namespaceId != _namespace || (_recorded is not null && recorded is null))
        {
            (_namespace, _recorded, _known, Sighting) = (namespaceId, recorded, recorded, null);
        }
        else if (!ReferenceEquals(recorded, _recorded))
        {
            _recorded = recorded;
            _known = Sighting is null ? recorded : NvmeMachine.After(recorded, Sighting);
        }
    }

    public bool Admits(NvmeConnect connect) =>
        _known?.Admits(connect.Origin.Id, connect.Origin.Address) != false;

    /// <summary>Learns from a connection that has an I/O queue.</summary>
    /// <param name="isServed">Only the writer knows which of two machines has used the volume.</param>
    /// <param name="rival">See <see cref="NvmeSighting.Rival"/>.</param>
    public void Learn(NvmeConnect connect, bool isServed, string? rival = null)
    {
        bool isNews = rival is not null || (Sighting?.Id, Sighting?.Address) != connect.Origin;
        if (isNews && (isServed || _known is not null))
        {
            Sighting = new(_namespace, connect.Origin.Id, connect.Origin.Address, rival);
            _known = NvmeMachine.After(_known, Sighting);
        }
    }
}
