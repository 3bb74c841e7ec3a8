namespace Ublk.Backups;

/// <summary>Binary search.</summary>
internal static class SortedLists
{
    /// <summary>The place of the first item that passes a test, which all later ones pass too.</summary>
    /// <returns>The count if none does.</returns>
    public static int FirstWhere<T>(IReadOnlyList<T> items, Func<T, bool> test)
    {
        (int low, int high) = (0, items.Count);
        while (low < high)
        {
            int middle = low + ((high - low) / 2);
            (low, high) = test(items[middle]) ? (low, middle) : (middle + 1, high);
        }

        return low;
    }

    /// <summary>The item with a number; null if there is none.</summary>
    public static T? Find<T>(IReadOnlyList<T> items, Func<T, long> numberOf, long number)
        where T : class
    {
        int place = FirstWhere(items, item => numberOf(item) >= number);
        return place < items.Count && numberOf(items[place]) == number ? items[place] : null;
    }
}
