using System.Globalization;

namespace Ublk.Node.Disks;

/// <summary>
/// The minutes in which a disk has returned wrong bytes. Each is an empty file beside its replicas, so that
/// the record stays with the disk, and an operator can delete it.
/// </summary>
internal static class DiskCorruptions
{
    private const string Prefix = "corruption-", Minute = "yyyyMMdd'T'HHmm'Z'";
    private const int Most = 3, Days = 30;

    /// <summary>Blocks.</summary>
    public static void Add(string folder, DateTimeOffset now)
    {
        try
        {
            File.WriteAllBytes(Path.Combine(folder, NameAt(now)), []);
            string[] newestFirst =
                [.. Directory.GetFiles(folder, Prefix + "*").OrderDescending(StringComparer.Ordinal)];
            Array.ForEach(newestFirst[Math.Min(Most, newestFirst.Length)..], File.Delete);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // A disk that takes no files gets no new replicas anyway.
        }
    }

    /// <summary>Why the disk should get no new replicas; null if it may.</summary>
    public static string? ProblemOf(DiskSurvey survey, DateTimeOffset now)
    {
        string oldest = NameAt(now.AddDays(-Days));
        string[] recent = [.. survey.Files.Where(path => Path.GetFileName(path) is var name &&
            name.StartsWith(Prefix, StringComparison.Ordinal) && string.CompareOrdinal(name, oldest) > 0)];
        return recent.Length < Most ? null
            : $"it has returned wrong bytes {Most} times in {Days} days; replace it, or delete the files " +
                $"{Path.GetDirectoryName(recent[0])}/{Prefix}* if the cause is mended";
    }

    private static string NameAt(DateTimeOffset time) =>
        Prefix + time.UtcDateTime.ToString(Minute, CultureInfo.InvariantCulture);
}
