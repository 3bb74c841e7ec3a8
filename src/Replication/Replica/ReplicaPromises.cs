using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>
/// The replica's highest promise, and the lease that it has granted to a primary
/// (docs/internals/replication.md, section 5 and rules 7, 8, 11). A promise is durable before it is answered.
/// Everything below it is refused from the moment it is requested.
/// </summary>
internal sealed class ReplicaPromises
{
    private const long NsPerMs = 1_000_000;

    private readonly ReplicaContext _context;
    private long _grantEnds;
    private uint _leaseAsked;
    private int _askedBy = -1;
    private long _askedAt;
    private bool _isAskedByHolder;
    private Writer _grantsOf;
    private bool _isDurable = true;

    /// <summary>
    /// Starts from the state in the ring. Grants of the previous process may still be valid.
    /// </summary>
    public ReplicaPromises(ReplicaContext context)
    {
        _context = context;
        Current = context.State.Promise;
        _leaseAsked = context.State.LongestLeaseMs;

        // Until the promised writer's epoch has started here, the grants may belong to an earlier writer.
        bool hasStarted = Current.Epoch != 0 && context.State.History.Last.Epoch == Current.Epoch;
        _grantsOf = hasStarted ? Current.Writer : default;
        bool isVoid = context.Options.FormerGrantsAreVoid && hasStarted;
        _grantEnds = isVoid ? long.MinValue : context.Now + WithDrift(context.State.LongestLeaseMs);
    }

    /// <summary>The promise, whether it is durable already or not.</summary>
    public PromiseEntry Current { get; private set; }

    /// <summary>
    /// C: everything up to it is durable on W replicas, as reported by this epoch's primary.
    /// </summary>
    public ulong Committed { get; private set; }

    /// <summary>The highest C that an earlier writer reported; 0 after a restart.</summary>
    public ulong CommittedBefore { get; private set; }

    /// <summary>Whether a session waits for the claim.</summary>
    public bool IsAsked => _askedBy >= 0;

    /// <summary>Whether the promise is for the given epoch and writer.</summary>
    public bool IsFor(Epoch epoch, Writer writer) =>
        epoch.Value != 0 && Current.Epoch == epoch.Value && Current.Writer == writer;

    /// <summary>Handles a writer's request for a promise.</summary>
    /// <returns>Whether it was granted. The claim follows once all other work has drained.</returns>
    public bool TryPromise(int session, in Promise wanted)
    {
        ulong known = Math.Max(Current.Configuration, _context.State.Configuration?.Number ?? 0);
        ClaimAnswer answer = AnswerTo(wanted, known);
        var entry = new PromiseEntry(wanted.Epoch.Value, wanted.Writer, wanted.Configuration.Value);
        if (answer == ClaimAnswer.Granted && entry != Current)
        {
            ulong token = ReplicaContext.Name(ReplicaIo.Promise, wanted.Epoch.Value);
            answer = _context.Log.Append(entry, token) == AppendResult.Queued
                ? ClaimAnswer.Granted : ClaimAnswer.Failed;
        }

        if (answer != ClaimAnswer.Granted)
        {
            Refuse(session, wanted.Epoch, answer);
            return false;
        }

        _isAskedByHolder = wanted.Writer == _grantsOf;
        _grantEnds = IsOfDead(wanted) ? Math.Min(_grantEnds, _context.Now) : _grantEnds;
        _isDurable &= entry == Current;
        Current = entry;
        CommittedBefore = Math.Max(CommittedBefore, Committed);
        Committed = 0;
        _askedBy = session;
        _askedAt = _context.Now;
        return true;
    }

    private ClaimAnswer AnswerTo(in Promise wanted, ulong known)
    {
        if (wanted.Epoch.Value < Current.Epoch)
        {
            return ClaimAnswer.HigherEpoch;
        }

        if (wanted.Epoch.Value == Current.Epoch && wanted.Writer != Current.Writer)
        {
            return ClaimAnswer.OtherWriter;
        }

        return wanted.Configuration.Value < known ? ClaimAnswer.NewerConfiguration : ClaimAnswer.Granted;
    }

    /// <summary>A promise is durable.</summary>
    public void OnDurable(ulong epoch) => _isDurable |= epoch == _context.State.Promise.Epoch &&
        Current == _context.State.Promise;

    /// <summary>Stops waiting to send a claim to a session that has ended.</summary>
    public void OnSessionEnded(int session) => _askedBy = _askedBy == session ? -1 : _askedBy;

    /// <summary>
    /// Whether the claim may be sent: the promise is durable, and no other writer has a valid grant.
    /// </summary>
    public bool MayAnswer => IsAsked && _isDurable && !WaitsForGrant;

    /// <summary>Whether a writer has a valid grant.</summary>
    public bool IsLeased => _context.Now < _grantEnds;

    /// <summary>Whether draining has taken too long.</summary>
    public bool IsOverdue =>
        IsAsked && _context.Now - _askedAt > _context.Options.DrainLimitNs && !WaitsForGrant;

    // A writer that lost a session asks again within its attempt, and keeps reading meanwhile; before
    // its next attempt it stops reading. Its grant stays valid and makes only other writers wait.
    private bool WaitsForGrant => IsLeased && !_isAskedByHolder;

    /// <summary>Takes the session that waits for the claim.</summary>
    public int TakeAsker()
    {
        int session = _askedBy;
        _askedBy = -1;
        return session;
    }

    /// <summary>Refuses a promise, and says what is promised.</summary>
    public void Refuse(int session, Epoch epoch, ClaimAnswer answer) =>
        _context.Effects.Send(session, new Claim
        {
            Epoch = epoch,
            Answer = answer,
            PromisedEpoch = new Epoch(Current.Epoch),
            PromisedWriter = Current.Writer,
            Configuration = new ConfigurationNumber(_context.State.Configuration?.Number ?? 0),
        });

    /// <summary>Records the C that the primary reports.</summary>
    public void OnCommitted(Sequence committed) => Committed = Math.Max(Committed, committed.Value);

    /// <summary>
    /// Handles a lease request. It is granted once the lease length is durable, so that a restarted replica
    /// knows how long to wait.
    /// </summary>
    /// <param name="isServing">Whether the epoch's start is durable here.</param>
    /// <param name="applied">A.</param>
    public void OnHeartbeat(int session, in Heartbeat heartbeat, bool isServing, ulong applied)
    {
        uint lease = (uint)heartbeat.LeaseMs;
        if (lease > _leaseAsked && _context.Log.Append(
            new LongestLeaseEntry(lease), ReplicaContext.Name(ReplicaIo.Lease)) == AppendResult.Queued)
        {
            _leaseAsked = lease;
        }

        bool isGranted = isServing && lease <= _context.State.LongestLeaseMs;
        if (isGranted)
        {
            _grantEnds = Math.Max(_grantEnds, _context.Now + WithDrift(lease));
            _grantsOf = Current.Writer;
        }

        _context.Effects.Send(session, new Grant(
            heartbeat.Epoch, heartbeat.SentAtNs, isGranted ? (int)lease : 0,
            new Sequence(applied), new Sequence(_context.Durable)));
    }

    /// <summary>The primary gives up its lease.</summary>
    public void OnReleased() => _grantEnds = _context.Now;

    // Whether the grant belongs to a writer on the requester's node that the requester knows to be dead.
    private bool IsOfDead(in Promise wanted) =>
        wanted.Former != 0 && _grantsOf == wanted.Writer with { Nonce = wanted.Former };

    private long WithDrift(uint leaseMs) =>
        leaseMs * NsPerMs + leaseMs * NsPerMs / 1024 * _context.Options.DriftPer1024;
}
