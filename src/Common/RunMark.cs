namespace Ublk.Common;

/// <summary>
/// An empty directory beside a disk's replicas, which gets a new name when a daemon starts and stops. An
/// old copy that is written over the files leaves them their identity, but brings its own mark along.
/// </summary>
internal static class RunMark
{
    public const string Prefix = ".run-";

    /// <summary>Renames the mark, unless the disk refuses. Blocks.</summary>
    /// <param name="onRestored">Called first if the folder has several marks.</param>
    public static void Renew(string folder, Action onRestored)
    {
        try
        {
            string[] marks = Directory.GetDirectories(folder, $"{Prefix}*");
            if (marks.Length > 1)
            {
                onRestored();
                Array.ForEach(marks[1..], Directory.Delete);
            }

            string next = Path.Combine(folder, Prefix + HexIds.NextText());
            if (marks is [var last, ..])
            {
                Directory.Move(last, next);
            }
            else
            {
                _ = Directory.CreateDirectory(next);
            }
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // The disk's own check reports that, and the marks stay for the next time.
        }
    }
}
