namespace Ublk.Frontend.Nvme;

/// <summary>What a node has seen of the machine that uses a namespace.</summary>
/// <param name="Id">The host identifier that the machine has sent.</param>
/// <param name="Address">The IP address from which it has connected.</param>
/// <param name="Rival">The address of another machine that was alive at the same time; null for none.</param>
public sealed record NvmeSighting(uint Namespace, Guid Id, string Address, string? Rival = null);

/// <summary>
/// The machine that uses an export, as the metadata stores it. Linux invents a host identifier if it is given
/// none, and a host may have many addresses. So either one is enough to recognise the machine.
/// </summary>
/// <param name="Rivals">Addresses of other machines, which may have a copy of its identifier.</param>
public sealed record NvmeMachine(
    IReadOnlyList<Guid> Ids, IReadOnlyList<string> Addresses, IReadOnlyList<string> Rivals)
{
    // Each list forgets its oldest entries beyond this, because identifiers and addresses can change daily.
    private const int MaxEntries = 32;

    /// <summary>What is known after a sighting; the same object if that is no news, or foreign.</summary>
    /// <param name="known">Null if no machine is known yet.</param>
    public static NvmeMachine After(NvmeMachine? known, NvmeSighting seen)
    {
        if (known?.Admits(seen.Id, seen.Address) == false)
        {
            return known;
        }

        known ??= new([], [], []);
        var after = new NvmeMachine(
            With(known.Ids, seen.Id), With(known.Addresses, seen.Address),
            seen.Rival is null ? known.Rivals : With(known.Rivals, seen.Rival));
        return after == known ? known : after;
    }

    /// <summary>Whether a connection is taken for one of this machine.</summary>
    public bool Admits(Guid id, string address) => !Rivals.Contains(address, StringComparer.Ordinal) &&
        (Ids.Contains(id) || Addresses.Contains(address, StringComparer.Ordinal));

    internal static IReadOnlyList<T> With<T>(IReadOnlyList<T> list, T entry) =>
        list.Contains(entry) ? list : [.. list.TakeLast(MaxEntries - 1), entry];
}
