using System.Globalization;
using Ublk.Common;

namespace Ublk.Backups;

/// <summary>What the holder of a lock does.</summary>
internal enum LockKind
{
    /// <summary>Reads chunks.</summary>
    Read,

    /// <summary>Stores a backup, and relies on the chunks that it has seen.</summary>
    Run,

    /// <summary>Deletes, so nobody else may be there.</summary>
    Prune,
}

/// <summary>A lock. It is an empty object whose name says everything, so it fits on a full disk.</summary>
/// <param name="Host">The holder's host, for people.</param>
/// <param name="Space">Equal for processes that can see each other: one boot, one PID namespace.</param>
/// <param name="Process">The holder's process.</param>
/// <param name="Nonce">Tells the locks of a process apart.</param>
internal sealed record LockName(LockKind Kind, string Host, string Space, int Process, string Nonce)
{
    /// <summary>The folder of locks.</summary>
    public const string Folder = "locks/";

    /// <summary>A lock that was not renewed for this long, by the store's clock, has no holder.</summary>
    public static readonly TimeSpan Life = TimeSpan.FromMinutes(10);

    public string Key => $"{Folder}{Verb}_{Host}_{Space}_{Process}_{Nonce}";

    private string Verb => Kind.ToString().ToLowerInvariant();

    /// <summary>Reads a key. A kind of a later release counts as the strictest.</summary>
    public static LockName? Parse(string key) =>
        key[Folder.Length..].Split('_') is [var kind, var host, var space, var process, var nonce] &&
        int.TryParse(process, NumberStyles.None, null, out int number)
            ? new(kind switch { "read" => LockKind.Read, "run" => LockKind.Run, _ => LockKind.Prune },
                host, space, number, nonce)
            : null;

    /// <summary>
    /// Whether another lock excludes this one. A reader does not wait to learn whether a prune that seems
    /// days old is alive, because at worst that makes it fail.
    /// </summary>
    /// <param name="age">How much earlier than this one it was last written.</param>
    public bool WaitsFor(LockName other, TimeSpan age) => Kind == LockKind.Prune ||
        (other.Kind == LockKind.Prune && (Kind == LockKind.Run || age.Duration() <= WrongClock.Leap));

    /// <summary>
    /// Whether the holder of another lock is gone. An age of days, or one below zero, may come from a wrong
    /// clock of the store, so such a lock ends only when it is seen not to be renewed.
    /// </summary>
    /// <param name="age">How much earlier than this one it was last written.</param>
    /// <param name="watched">For how long this holder has seen it unchanged.</param>
    /// <param name="isRunning">Whether a process of this lock's space exists.</param>
    public bool Outlives(LockName other, TimeSpan age, TimeSpan watched, Func<int, bool> isRunning) =>
        (age > Life && age <= WrongClock.Leap) || watched > Life ||
        (other.Space == Space && !isRunning(other.Process));

    public override string ToString() =>
        $"a {(Kind == LockKind.Read ? "reader" : Verb)} (process {Process} on {Host})";
}
