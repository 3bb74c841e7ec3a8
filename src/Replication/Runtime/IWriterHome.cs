using Ublk.Replication.Primary;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <summary>Callbacks from a writer. Called within its turn.</summary>
internal interface IWriterHome
{
    /// <inheritdoc cref="VolumeTarget.VerifiesEveryRead"/>
    bool VerifiesEveryRead { get; }

    /// <summary>The writer's stage has changed.</summary>
    void OnStage(PrimaryStage stage);

    /// <summary>An event has ended the rest that <see cref="WriterDriver.TryRest"/> began.</summary>
    void OnAwake();

    /// <summary>The writer ends a session.</summary>
    void OnClosing(int place, CloseReason reason, string text);

    /// <summary>A session has ended, and the writer knows of it.</summary>
    void OnSessionEnded(int place);

    /// <summary>A replica's node asks bulk writes to pause.</summary>
    /// <param name="pauseNs">For how long.</param>
    void OnCongested(long pauseNs);

    /// <summary>A configuration has come into force.</summary>
    void OnConfigured();

    /// <summary>A replica's data is corrupt: its disk or memory cannot be trusted.</summary>
    /// <param name="damage">Describes the corruption.</param>
    void OnDamaged(int place, string damage);

    /// <summary>A scrub has found a difference.</summary>
    void OnDifference(in ScrubDifference difference);

    /// <inheritdoc cref="IPrimaryEffects.Repaired"/>
    void OnRepaired(in ScrubDifference difference);

    /// <summary>A scrub has ended.</summary>
    void OnScrubbed(ScrubReport report);
}
