namespace Ublk.Replication.Meters;

/// <summary>A volume's unanswered requests, by what they wait for.</summary>
/// <param name="Replicas">They are under way.</param>
/// <param name="Pacing">They yield to commits.</param>
/// <param name="Quorum">Too few replicas answer.</param>
/// <param name="Recovery">The writer claims or recovers the volume.</param>
public readonly record struct WaitCounts(int Replicas = 0, int Pacing = 0, int Quorum = 0, int Recovery = 0);
