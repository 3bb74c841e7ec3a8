using System.Text.Json;

namespace Ublk.ControlPlane.Contracts;

/// <summary>Words for the values and types in API requests.</summary>
internal static class ValueWords
{
    private const string Unknown = "unknown";

    private static readonly Dictionary<Type, string> s_descriptions = new()
    {
        [typeof(string)] = "a string",
        [typeof(bool)] = "true or false",
        [typeof(int)] = $"a whole number up to {int.MaxValue}",
        [typeof(long)] = $"a whole number up to {long.MaxValue}",
        [typeof(ulong)] = "a whole number from 0",
        [typeof(DateTimeOffset)] = "a time such as 2026-01-31T12:00:00Z",
        [typeof(double)] = "a number",
        [typeof(IReadOnlyList<string>)] = "a list of strings",
        [typeof(IReadOnlyDictionary<string, string>)] = "an object whose values are strings",
    };

    /// <summary>The words for all values of an enum, as used in JSON and options.</summary>
    public static string[] Of<T>() where T : struct, Enum => WordsOf(typeof(T));

    /// <summary>The word for a value.</summary>
    public static string Of<T>(T value) where T : struct, Enum =>
        JsonNamingPolicy.KebabCaseLower.ConvertName(value.ToString());

    /// <summary>The word for a value that is not always known.</summary>
    public static string Of<T>(T? value) where T : struct, Enum => value is { } known ? Of(known) : Unknown;

    /// <summary>The value of a word; null for one that this program does not know.</summary>
    public static T? Read<T>(string? word) where T : struct, Enum =>
        Array.IndexOf(Of<T>(), word) is >= 0 and int at ? Enum.GetValues<T>()[at] : null;

    /// <summary>Describes the values that a member accepts.</summary>
    /// <param name="type">Type of the member; null if there is no such member.</param>
    public static string Of(Type? type)
    {
        Type? plain = type is null ? null : Nullable.GetUnderlyingType(type) ?? type;
        if (plain is { IsEnum: true })
        {
            return string.Join(" or ", WordsOf(plain).Select(word => $"'{word}'"));
        }

        return plain is null ? "valid" : s_descriptions.GetValueOrDefault(plain, "valid");
    }

    private static string[] WordsOf(Type type) =>
        [.. Enum.GetNames(type).Select(JsonNamingPolicy.KebabCaseLower.ConvertName)];
}
