using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Volumes;

/// <summary>Where a node is in its turns as the writer. An unshared volume is never a standby.</summary>
internal enum TurnStage
{
    /// <summary>Requests pass to the writer.</summary>
    Serving,
    /// <summary>The node has no writer, and holds its requests.</summary>
    Standby,
    /// <summary>The node has epochs, and holds its requests until its writer serves.</summary>
    Claiming,
}

/// <summary>What a node does next about the turn.</summary>
internal enum TurnStep
{
    /// <summary>Nothing, until a fact changes.</summary>
    Wait,
    /// <summary>Propose <see cref="WantTurn"/>.</summary>
    Ask,
    /// <summary>Accept the epochs that the metadata gives this process.</summary>
    Take,
    /// <summary>
    /// Ask for new epochs: those recorded belong to an earlier process, or to a turn that this node has
    /// ended. A <see cref="PassTurn"/> that is still on its way then fails.
    /// </summary>
    Renew,
    /// <summary>Start a writer.</summary>
    Claim,
    /// <summary>Let the requests pass.</summary>
    Open,
    /// <summary>Drain, flush, release, and propose <see cref="PassTurn"/>.</summary>
    Yield,
    /// <summary>Stop a writer that was started from outdated metadata.</summary>
    StandBack,
}

/// <summary>What a node knows of itself when it decides about the turn.</summary>
/// <param name="Nonce">Identifies its daemon process.</param>
/// <param name="KnownEpoch">The last epoch that it knows to be given out.</param>
internal readonly record struct TurnFacts(uint Node, ulong Nonce, TurnStage Stage, ulong KnownEpoch)
{
    /// <summary>Whether requests wait for the turn.</summary>
    public bool HoldsRequests { get; init; }

    /// <summary>Whether a writer was started.</summary>
    public bool HasWriter { get; init; }

    /// <summary>Whether that writer serves, in epochs that are recorded for this process.</summary>
    public bool IsWriterReady { get; init; }

    /// <summary>How long requests have been passing.</summary>
    public TimeSpan TurnAge { get; init; }
}

/// <summary>
/// Decides how the two nodes of a shared volume take turns: the writer follows the I/O. The metadata orders
/// the turns, so the nodes never talk to each other. The replicas fence a former writer, as always.
/// </summary>
internal static class HandoverRules
{
    /// <summary>
    /// A turn lasts at least 200 ms, about as long as a hand-over takes. So if both nodes are busy, each
    /// still makes progress.
    /// </summary>
    public static readonly TimeSpan ShortestTurn = TimeSpan.FromMilliseconds(200);

    /// <summary>The next step of a node that has not lost the volume.</summary>
    /// <param name="volume">The volume in the node's copy of the metadata, which may be outdated.</param>
    public static TurnStep Next(VolumeRecord volume, in TurnFacts facts)
    {
        if (volume.Epoch < facts.KnownEpoch || volume.AttachmentOn(facts.Node) is not { } own)
        {
            return TurnStep.Wait;
        }

        bool isWanted = volume.Sharing is { IsTurnWanted: true };
        if (volume.IsStandbyNode(facts.Node))
        {
            if (facts.Stage != TurnStage.Standby)
            {
                return TurnStep.StandBack;
            }

            return facts.HoldsRequests && !isWanted ? TurnStep.Ask : TurnStep.Wait;
        }

        return facts.Stage switch
        {
            TurnStage.Standby =>
                own.Nonce == facts.Nonce && own.Epoch > facts.KnownEpoch ? TurnStep.Take : TurnStep.Renew,
            TurnStage.Claiming when !facts.HasWriter => TurnStep.Claim,
            TurnStage.Claiming when facts.IsWriterReady => TurnStep.Open,
            TurnStage.Serving when isWanted && facts.IsWriterReady && facts.TurnAge >= ShortestTurn =>
                TurnStep.Yield,
            _ => TurnStep.Wait,
        };
    }

    /// <summary>
    /// Whether a standby has missed the end of its sharing, and the cluster has attached the volume to it
    /// again later. What its clients remember is then out of date.
    /// </summary>
    public static bool HasMissedEnd(VolumeRecord volume, TurnStage stage) =>
        stage == TurnStage.Standby && volume.Attachment is { SharedUpTo: null };
}
