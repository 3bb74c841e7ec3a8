using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Gives a daemon another date through libfaketime. Its monotonic clock stays real.</summary>
internal static class FakeClock
{
    /// <summary>Takes effect at the daemon's next start, or within a second if it was set before.</summary>
    public static void SetClock(this TestNode node, TimeSpan ahead)
    {
        Assert.SkipUnless(File.Exists("/usr/bin/faketime"), "faketime is not installed");
        string file = $"{node.Log}.clock";
        _ = Directory.CreateDirectory(Path.GetDirectoryName(file)!);
        File.WriteAllText($"{file}.new", $"{(long)ahead.TotalSeconds:+0;-0}\n");
        File.Move($"{file}.new", file, overwrite: true);
        node.Program =
        [
            "env", "LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1", $"FAKETIME_TIMESTAMP_FILE={file}",
            "FAKETIME_CACHE_DURATION=1", "FAKETIME_DONT_FAKE_MONOTONIC=1", "FAKETIME_FORCE_MONOTONIC_FIX=0",
            "NO_FAKE_STAT=1", .. Qublk.Command,
        ];
    }
}
