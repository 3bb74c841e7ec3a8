using Ublk.Testing.Replicas;
using Ublk.Tests.Unit.Backups;
using Ublk.Tests.Unit.Metadata.Raft;

namespace Ublk.Tests.Unit;

/// <summary>
/// The test program: the processes that crash tests kill after "--crash-child" and "--raft-child",
/// a benchmark after "--bench-manifests" (see eng/bench), otherwise tests.
/// </summary>
internal static class Program
{
    /// <summary>The first argument of a process that is started to be killed.</summary>
    public const string Child = "--crash-child";

    private const string Manifests = "--bench-manifests";

    public static Task<int> Main(string[] args)
    {
        // The repositories of the tests are in memory.
        Environment.SetEnvironmentVariable("QUBLK_VOLATILE", "on");
        if (args.Length > 0 && args[0] == Child)
        {
            return Task.FromResult(CrashChild.Run(args[1..]));
        }

        if (args.Length > 0 && args[0] == RaftCrashChild.Verb)
        {
            return RaftCrashChild.RunAsync(args[1..]);
        }

        if (args.Length > 1 && args[0] == Manifests)
        {
            return ManifestBench.RunAsync(args[1]);
        }

        // Tests block threads of the pool while they turn a loop, and wait there for work of the same pool.
        // On busy processors it adds threads too slowly for that.
        _ = ThreadPool.SetMinThreads(16 * Environment.ProcessorCount, Environment.ProcessorCount);

        // What the generated entry point of a test program does.
        bool isHosted = args.Any(arg => arg is "--server" or "--internal-msbuild-node");
        return isHosted
            ? Xunit.MicrosoftTestingPlatform.TestPlatformTestFramework.RunAsync(
                args, SelfRegisteredExtensions.AddSelfRegisteredExtensions)
            : Xunit.Runner.InProc.SystemConsole.ConsoleRunner.Run(args);
    }
}
