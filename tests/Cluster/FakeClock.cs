using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Gives a daemon another date through libfaketime. Its monotonic clock stays real.</summary>
internal static class FakeClock
{
    /// <summary>A running program reads its date anew once in this time.</summary>
    public static readonly TimeSpan Lag = TimeSpan.FromSeconds(1);

    /// <summary>Takes effect at the daemon's next start, or within a second if it was set before.</summary>
    public static void SetClock(this TestNode node, TimeSpan ahead)
    {
        node.MoveClock(ahead);
        node.Program = [.. node.WithClock(), .. Qublk.Command];
    }

    /// <summary>Sets the date of the programs that were started with <see cref="WithClock"/>.</summary>
    public static void MoveClock(this TestNode node, TimeSpan ahead)
    {
        Assert.SkipUnless(File.Exists("/usr/bin/faketime"), "faketime is not installed");
        string file = FileOf(node);
        _ = Directory.CreateDirectory(Path.GetDirectoryName(file)!);
        File.WriteAllText($"{file}.new", $"{(long)ahead.TotalSeconds:+0;-0}\n");
        File.Move($"{file}.new", file, overwrite: true);
    }

    /// <summary>The words before a command that give it the node's date.</summary>
    public static string[] WithClock(this TestNode node) =>
    [
        "env", "LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1", $"FAKETIME_TIMESTAMP_FILE={FileOf(node)}",
        "FAKETIME_CACHE_DURATION=0", "FAKETIME_DONT_FAKE_MONOTONIC=1", "FAKETIME_FORCE_MONOTONIC_FIX=0",
        "NO_FAKE_STAT=1",
    ];

    private static string FileOf(TestNode node) => $"{node.Log}.clock";
}
