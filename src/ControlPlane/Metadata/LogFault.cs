using Ublk.ControlPlane.Raft;
using Ublk.Uring;

namespace Ublk.ControlPlane.Metadata;

/// <summary>Why a voter's log does not run. The node serves its volumes, but does not vote.</summary>
/// <param name="IsLost">
/// Whether the log is damaged or missing, so that only a new one helps. Otherwise its files may be intact.
/// </param>
internal sealed record LogFault(string Problem, bool IsLost)
{
    /// <summary>Whether it only waits for the other voters. Known only on its own node.</summary>
    internal bool IsCopy { get; private init; }

    public static LogFault Of(Exception failure) =>
        new(failure.Message, failure is RaftException { Error: RaftError.Directory or RaftError.Diverged })
        {
            IsCopy = failure is RaftException { Error: RaftError.Copied },
        };

    public static LogFault Missing(string path) => new($"{path} is missing", IsLost: true);

    /// <summary>The command for a cluster in which no voter has a usable log.</summary>
    /// <param name="data">A node's data directory.</param>
    public static string RecoveryFromCopy(string data) =>
        $"qublk metadata recover --from-copy --data {ShellWord.Quote(data)}";

    /// <summary>The problem, and what mends it.</summary>
    /// <param name="data">The node's data directory.</param>
    public string Describe(int voters, bool hasLeader, string data) => $"{Problem.TrimEnd('.')}. " +
        (IsLost, hasLeader, voters) switch
        {
            _ when IsCopy => "They must all run. If one is lost, see 'qublk metadata recover --help'",
            (false, _, _) => $"The daemon keeps trying; check that {data} can be written and has space",
            (true, true, _) => "The leader gives it a new log; keep its files",
            (true, false, 1) =>
                $"It is the only voter. Keep its files, stop its daemon, and run: {RecoveryFromCopy(data)}",
            _ => "Keep its files, and start the other voters, whose leader gives it a new log. If most " +
                "voters have lost their logs, see 'qublk metadata recover --help'",
        };
}
