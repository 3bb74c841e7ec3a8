using Ublk.Wire.Blocks;
using static Ublk.Frontend.Nvme.NvmeProtocol;

namespace Ublk.Frontend.Nvme;

/// <summary>
/// One volume as one node shows it to its host. A host repeats its requests as soon as it gives a connection
/// up, so this class keeps the originals from landing later: there is one controller at a time, no I/O queue
/// outlives the writer, and nothing is served while a change of an ended connection is in flight.
/// It has no clock or socket, and is used on the volume's loop.
/// </summary>
public sealed class NvmeSubsystem(INvmeVolume volume) : IBlockCompletion
{
    internal const string SecondMachine = "another machine with the same name has used the volume";

    // A host that has changed its address leaves its old connection silent, except for packets on their way.
    private const long RivalProofNs = 2 * SecondNs;

    // A new epoch usually takes less, and is not worth the host's reconnect.
    private const long CutOffNs = SecondNs * 3 / 4;

    private readonly List<NvmeIoQueue> _draining = [];
    private readonly MachineCheck _machines = new();
    private TaskCompletionSource? _drained;
    private string? _refusedAddress;
    private NvmeFailedProof? _failedProof;
    private long _answeredAtNs;
    private bool _isCutOff;

    /// <summary>Null while the host is not connected. Any thread.</summary>
    public NvmePath? Path { get; private set; }

    /// <inheritdoc cref="MachineCheck.Sightings"/>
    public IReadOnlyList<NvmeSighting> Sightings => _machines.Sightings;

    /// <summary>Whether the host is connected, or has left requests behind.</summary>
    public bool IsInUse => Path is not null || _draining.Count > 0;

    /// <summary>Whether this node has the writer, and that can answer.</summary>
    public bool IsServedHere => Writer?.CanAnswer() == true;

    internal NvmeExport? Export { get; private set; }

    internal NvmeWriter? Writer { get; private set; }

    internal VolumeController? Controller { get; private set; }

    internal bool IsOptimized { get; private set; }

    internal bool IsFlushing { get; private set; }

    internal long SizeBytes => Math.Max(Export!.SizeBytes, Writer?.Target.SizeBytes ?? 0);

    internal bool KnowsSize => IsOptimized || volume.IsCurrent;

    /// <summary>Where a machine is that was refused since the last call; null for none. Any thread.</summary>
    public string? TakeRefusedAddress() => Interlocked.Exchange(ref _refusedAddress, null);

    /// <summary>The last one since the last call; null for none. Any thread.</summary>
    public NvmeFailedProof? TakeFailedProof() => Interlocked.Exchange(ref _failedProof, null);

    /// <summary>Serves the host's requests from now on.</summary>
    public void Open(NvmeWriter writer, long nowNs)
    {
        (Writer, _answeredAtNs) = (writer, nowNs);
        Refresh(nowNs);
    }

    /// <summary>Disconnects the host, and completes when the writer's pool is no longer used.</summary>
    public Task CloseAsync()
    {
        Writer = null;
        _drained ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
        Task drained = _drained.Task;
        SendHostAway();
        Update();
        return drained;
    }

    void IBlockCompletion.OnBlockCompleted(ulong token, BlockStatus status)
    {
        IsFlushing = false;
        if (status != BlockStatus.Ok)
        {
            Controller?.Session.End("its writes could not be flushed when it shut down");
        }

        Update();
    }

    /// <summary>Follows the volume and its writer. Called about twice a second.</summary>
    internal void Refresh(long nowNs)
    {
        (NvmeExport? before, Export) = (Export, volume.Export);
        bool isWithdrawn =
            (before?.Host, before?.Key, before?.Limits) != (Export?.Host, Export?.Key, Export?.Limits);

        // A writer that only the host still reaches would hold its requests, while another could serve them.
        _answeredAtNs = IsServedHere ? nowNs : _answeredAtNs;
        (bool wasCutOff, _isCutOff) = (_isCutOff, Writer is not null && nowNs - _answeredAtNs > CutOffNs);
        if (isWithdrawn)
        {
            Controller?.Session.End(complaint: null);
        }
        else if (_isCutOff && !wasCutOff)
        {
            SendHostAway();
        }

        CheckMachine();
        Update();
    }

    /// <summary>Whether a connection is of the machine that has used the volume, or none has.</summary>
    internal bool AdmitMachine(NvmeConnect connect)
    {
        bool isAdmitted = _machines.Admits(connect);
        if (!isAdmitted && Writer is not null)
        {
            _refusedAddress = connect.Origin.Address;
        }

        return isAdmitted;
    }

    internal void OnProofFailed(NvmeFailedProof proof) => _failedProof = proof;

    /// <summary>Makes a controller the only one.</summary>
    internal void Add(VolumeController controller)
    {
        Controller?.Session.End(complaint: null);
        Controller = controller;
    }

    internal void RemoveController()
    {
        Controller = null;
        Update();
    }

    /// <summary>Keeps an ended queue until its requests have completed.</summary>
    internal void Drain(NvmeIoQueue queue)
    {
        _draining.Add(queue);
        Update();
    }

    /// <summary>Makes the host's writes durable, as a disk does when it is shut down.</summary>
    internal void Flush()
    {
        if (Writer is { } writer && !IsFlushing)
        {
            IsFlushing = true;
            Update();
            writer.Target.Submit(new BlockRequest(BlockOperation.Flush, default, 0, 0, default, 0), this);
        }
    }

    /// <summary>Decides the state of the path, and tells the host if it has changed.</summary>
    internal void Update()
    {
        _ = _draining.RemoveAll(static queue => queue.IsIdle);
        if (_draining.Count == 0 && !IsFlushing)
        {
            _drained?.SetResult();
            _drained = null;
        }

        bool wasOptimized = IsOptimized;
        IsOptimized = Writer is { } writer && writer.Namespace == Export?.Namespace && !_isCutOff &&
            !IsFlushing && HasRoomIn(writer.Target);
        if (IsOptimized != wasOptimized)
        {
            Controller?.OnPathChanged();
        }

        Path = Controller?.Path;
        if (Path is not null)
        {
            _machines.Learn(Controller!.Session.Connect!, IsOptimized);
        }
    }

    private void CheckMachine()
    {
        _machines.Follow(Export);
        if (Controller is not { Session: var session } controller)
        {
            return;
        }

        if (!AdmitMachine(session.Connect!))
        {
            session.End(SecondMachine);
        }
        else if (IsOptimized && controller is { IoSession: not null, Contender: var (address, atNs) } &&
            session.HeardAtNs - atNs > RivalProofNs)
        {
            // A clone has the host's identifier too, so only its being alive at the same time gives it away.
            _machines.Learn(session.Connect!, isServed: true, address);
            (controller.Contender, _refusedAddress) = (null, address);
        }
    }

    // A host that is still connecting has sent no request, and would not notice the end for a minute.
    private void SendHostAway()
    {
        if (Controller is { IoSession: not null })
        {
            Controller.Session.End(complaint: null);
        }
    }

    // Old reads are not waited for: one may hang on a local disk that the writer no longer needs.
    private bool HasRoomIn(IBlockTarget target)
    {
        int requests = QueueDepth;
        foreach (NvmeIoQueue queue in _draining)
        {
            requests += queue.ReadCount;
            if (queue.ChangeCount > 0)
            {
                return false;
            }
        }

        return requests < target.Limits.MaxRequests;
    }
}
