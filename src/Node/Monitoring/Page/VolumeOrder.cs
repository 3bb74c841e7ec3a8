using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Monitoring.Page;

/// <summary>The columns by which the table of volumes sorts.</summary>
internal enum VolumeColumn
{
    Health,
    Name,
    Size,
    Used,
    Host,
    Snapshots,
    Backup,
}

/// <summary>The order of the table of volumes. The default puts problems first.</summary>
internal readonly record struct VolumeOrder(VolumeColumn Column, bool IsDescending)
{
    /// <summary>Reads a column's word, with a minus sign before it for the descending order.</summary>
    /// <exception cref="CommandException">The text names no column.</exception>
    public static VolumeOrder Parse(string text)
    {
        if (text.Length == 0)
        {
            return default;
        }

        bool isDescending = text.StartsWith('-');
        VolumeColumn column = ValueWords.Read<VolumeColumn>(isDescending ? text[1..] : text) ??
            throw new CommandException(
                ExitCode.Usage, $"sort must be {Phrase.Or(ValueWords.Of<VolumeColumn>())}");
        return new VolumeOrder(column, isDescending);
    }

    /// <summary>Rows that are equal in the column keep their order. An absent value is the least.</summary>
    public IEnumerable<VolumeRow> Sort(IEnumerable<VolumeRow> rows) => Column switch
    {
        VolumeColumn.Name => By(rows, row => row.Volume.Name, StringComparer.Ordinal),
        VolumeColumn.Size => By(rows, row => row.Volume.SizeBytes),
        VolumeColumn.Used => By(rows, row => row.UsedBytes ?? -1),
        VolumeColumn.Host => By(rows, row => row.Volume.Attachment?.Node ?? "", StringComparer.Ordinal),
        VolumeColumn.Snapshots => By(rows, row => (long)(row.Volume.Snapshots?.Count ?? 0)),
        VolumeColumn.Backup => By(rows, row => row.Volume.LastBackup?.At?.UtcTicks ?? 0),
        _ => By(rows, row => (long)row.Rank()),
    };

    private IOrderedEnumerable<VolumeRow> By<TKey>(
        IEnumerable<VolumeRow> rows, Func<VolumeRow, TKey> key, IComparer<TKey>? comparer = null) =>
        IsDescending ? rows.OrderByDescending(key, comparer) : rows.OrderBy(key, comparer);
}
