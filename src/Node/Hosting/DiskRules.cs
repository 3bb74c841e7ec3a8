using Ublk.Uring;
using static Ublk.Node.Hosting.CheckReport;

namespace Ublk.Node.Hosting;

/// <summary>
/// Judges whether a disk keeps its word, and soon enough for a voter. Software can only find reasons for
/// doubt: a disk that ignores flushes and takes its time passes.
/// </summary>
internal static class DiskRules
{
    /// <summary>Name of the check that flushes reach the medium.</summary>
    public const string FlushCheck = "flushes";

    // A card needs longer than this to program a page, and a platter to come round.
    private const double CardUs = 100;
    private const double PlatterUs = 1000;

    // A voter has a second for a request, which may cost it several durable writes.
    private const double LateUs = 250_000;
    private const double TooLateUs = 1_000_000;

    private static readonly string[] s_noFlushes =
        ["nobarrier", "barrier=0", "fsync_mode=nobarrier", "volatile", "fsync=volatile"];

    private static readonly string[] s_layered = ["overlay", "nfs", "nfs4", "cifs", "smb3", "9p", "virtiofs"];

    /// <summary>Whether flushes reach the medium.</summary>
    /// <param name="path">The way to the disk; null if unknown.</param>
    /// <param name="medianUs">The usual time of a durable write.</param>
    /// <param name="directory">The data directory.</param>
    public static CheckReport Flushes(DiskPath? path, double medianUs, string directory)
    {
        const string Name = FlushCheck;
        string proof =
            $"only a power cut proves it: qublk doctor --data {ShellWord.Quote(directory)} --power-cut";
        if (path?.Options.Intersect(s_noFlushes, StringComparer.Ordinal).FirstOrDefault() is { } option)
        {
            return new(Name, Failed, $"the filesystem is mounted with {option}, so it sends none",
                $"mount it without {option}, unless a battery protects every cache below it");
        }

        if (path is not null && (s_layered.Contains(path.Type, StringComparer.Ordinal) ||
            path.Type.StartsWith("fuse", StringComparison.Ordinal)))
        {
            return new(Name, Warning, $"{path.Type} hides the disk, and whether flushes reach it",
                "choose a directory on a local filesystem; in a container, a volume");
        }

        if (path is not { Device: { } device, HasCache: { } hasCache })
        {
            return new(Name, Ok, $"no mount option is known to drop them; {proof}", null);
        }

        // Virtual disks say that they rotate, whatever is below them.
        bool isCard = device.StartsWith("mmcblk", StringComparison.Ordinal);
        bool isPlatter = path.IsRotating && device.StartsWith("sd", StringComparison.Ordinal);
        return (isCard && medianUs < CardUs) || (isPlatter && medianUs < PlatterUs)
            ? new(Name, Warning,
                $"{medianUs:0} us is too fast for {device}, if it is a {(isCard ? "card" : "spinning disk")}",
                $"a cache answers in its place, and must survive a loss of power; {proof}")
            : new(Name, Ok, (hasCache ? $"{device} has a write cache, and is sent flushes; "
                : $"{device} says that it has no write cache, so it is sent no flushes, and volumes " +
                "on it commit faster with --ack durable; ") + proof, null);
    }

    /// <summary>Whether a voter on this disk answers in time.</summary>
    /// <param name="medianUs">The usual time of a durable write.</param>
    /// <param name="slowestUs">The time of the slowest but one in a hundred.</param>
    public static CheckReport Votes(double medianUs, double slowestUs)
    {
        string detail = $"a durable write takes up to {slowestUs / 1000:0.0} ms; a vote needs two in 1 s";
        if (medianUs >= TooLateUs)
        {
            return new("votes", Failed, detail, "use a faster disk");
        }

        if (slowestUs >= LateUs)
        {
            return new("votes", Warning, detail,
                "elections and failovers may need several attempts; use a faster disk");
        }

        return new("votes", Ok, detail, null);
    }
}
