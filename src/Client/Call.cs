using System.Globalization;

namespace Ublk.Client;

/// <summary>The body of a request.</summary>
/// <param name="Bytes">Its contents.</param>
/// <param name="Type">Its media type.</param>
internal sealed record Body(ReadOnlyMemory<byte> Bytes, string Type)
{
    /// <summary>The media type of a volume's data.</summary>
    public const string PlainBytes = "application/octet-stream";

    /// <summary>A request as JSON.</summary>
    public static Body Of<T>(T request) => new(ClientJson.Write(request), "application/json");
}

/// <summary>One request.</summary>
/// <param name="Method">HTTP method.</param>
/// <param name="Path">Path and query, escaped, without the first slash.</param>
/// <param name="Body">Null for none.</param>
internal sealed record Call(HttpMethod Method, string Path, Body? Body)
{
    /// <summary>Whether it may change something.</summary>
    public bool IsOrder => Method != HttpMethod.Get;

    /// <summary>A value as one segment of a path.</summary>
    public static string Segment(object value)
    {
        // A URI would resolve these, and the request would reach another operation.
        string text = Escaped(value);
        return text is not ("" or "." or "..") ? text
            : throw new ClusterException(ExitCodes.Usage, $"'{text}' is not a name");
    }

    /// <summary>The query for the parameters that are not null.</summary>
    public static string Query(IEnumerable<(string Name, object? Value)> parameters) => string.Concat(
        parameters.Where(parameter => parameter.Value is not null)
            .Select((parameter, i) => $"{(i == 0 ? '?' : '&')}{parameter.Name}={Escaped(parameter.Value)}"));

    private static string Escaped(object? value) => value switch
    {
        true => "true",
        false => "false",
        _ => Uri.EscapeDataString(Convert.ToString(value, CultureInfo.InvariantCulture) ?? ""),
    };
}
