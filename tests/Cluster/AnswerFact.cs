using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using Ublk.Testing;

namespace Ublk.Tests.Cluster;

/// <summary>
/// A part of the output that programs may rely on: a name with its value, or only the value's kind.
/// </summary>
/// <param name="Name">The path of a JSON member, an option or a route.</param>
internal sealed record AnswerFact(string Name, string Value, string Kind = "")
{
    private const string Required = "required";
    private const RegexOptions Lines = RegexOptions.Multiline | RegexOptions.ExplicitCapture;

    // Event counters, and numbers that depend on the host.
    private static readonly string[] s_counts =
    [
        "revision", "version", "epoch", "configuration", "missingRegions", "progress", "totalBytes",
        "freeBytes", "allocatedBytes",
    ];

    /// <summary>The name and the value.</summary>
    public string Exact => $"{Name}: {Value}";

    /// <summary>Whether its value is not promised, only its kind.</summary>
    public bool IsCount => s_counts.Contains(Name.Split('.')[^1], StringComparer.Ordinal);

    /// <summary>The name and only the kind, if there is one.</summary>
    public string Loose => Kind.Length > 0 ? $"{Name}: {Kind}" : Exact;

    /// <summary>
    /// Whether the caller must supply it. Dropping such a fact is compatible; adding one is not.
    /// </summary>
    public static bool IsDemand(string line) => line.EndsWith($": {Required}", StringComparison.Ordinal);

    /// <summary>The facts of a command's result.</summary>
    /// <param name="outcome">The result.</param>
    public static IEnumerable<AnswerFact> Of(Outcome outcome, IReadOnlyList<string> arguments) =>
        [new("exit", $"{outcome.Code}", "number"), .. OfOutput(outcome, arguments)];

    private static IEnumerable<AnswerFact> OfOutput(Outcome outcome, IReadOnlyList<string> arguments)
    {
        if (arguments.Contains("--help", StringComparer.Ordinal))
        {
            return OfHelp(outcome.Output);
        }

        return arguments.Contains("--json", StringComparer.Ordinal)
            ? OfJson(outcome.Output, "").Concat(OfError(outcome))
            : [];
    }

    /// <summary>The facts of the admin API's description.</summary>
    public static IEnumerable<AnswerFact> OfApi(JsonElement document)
    {
        var requests = new HashSet<string>(StringComparer.Ordinal);
        foreach (JsonProperty path in document.GetProperty("paths").EnumerateObject())
        {
            foreach (JsonProperty method in path.Value.EnumerateObject())
            {
                string route = $"{method.Name.ToUpperInvariant()} {path.Name}";
                if (method.Value.TryGetProperty("requestBody", out JsonElement body))
                {
                    requests.Add(SchemaIn(body));
                    yield return new AnswerFact($"{route} takes", SchemaIn(body));
                }

                foreach (JsonProperty response in method.Value.GetProperty("responses").EnumerateObject())
                {
                    yield return new AnswerFact($"{route} {response.Name}", SchemaIn(response.Value));
                }
            }
        }

        foreach (JsonProperty schema in
            document.GetProperty("components").GetProperty("schemas").EnumerateObject())
        {
            foreach (AnswerFact fact in OfSchema(schema, requests.Contains(schema.Name)))
            {
                yield return fact;
            }
        }
    }

    private static IEnumerable<AnswerFact> OfSchema(JsonProperty schema, bool isRequest)
    {
        foreach (JsonElement word in Elements(schema.Value, "enum"))
        {
            yield return new AnswerFact(schema.Name, word.GetString()!);
        }

        foreach (JsonProperty member in schema.Value.TryGetProperty("properties", out JsonElement members)
            ? members.EnumerateObject() : default)
        {
            string type = member.Value.TryGetProperty("type", out JsonElement simple)
                ? string.Concat(simple.ToString().Where(one => char.IsLetter(one) || one == ','))
                : SchemaIn(member.Value);
            yield return new AnswerFact($"{schema.Name}.{member.Name}", type);
        }

        foreach (JsonElement name in Elements(schema.Value, Required))
        {
            yield return new AnswerFact($"{schema.Name}.{name}", isRequest ? Required : "always there");
        }
    }

    private static JsonElement.ArrayEnumerator Elements(JsonElement one, string list) =>
        one.TryGetProperty(list, out JsonElement found) ? found.EnumerateArray() : default;

    // Each is described by reference, maybe as one of several.
    private static string SchemaIn(JsonElement described)
    {
        Match reference = Regex.Match(
            described.GetRawText(), "#/components/[a-zA-Z]+/(?<name>[A-Za-z]+)", Lines);
        return reference.Success ? reference.Groups["name"].Value : "nothing";
    }

    private static List<AnswerFact> OfError(Outcome outcome) =>
        outcome.Error.StartsWith('{') ? OfJson(outcome.Error, "error.") : [];

    // For a stream of objects, returns the members of all of them.
    private static List<AnswerFact> OfJson(string text, string prefix)
    {
        var facts = new List<AnswerFact>();
        var reader = new Utf8JsonReader(
            Encoding.UTF8.GetBytes(text), new JsonReaderOptions { AllowMultipleValues = true });
        while (reader.Read())
        {
            using var value = JsonDocument.ParseValue(ref reader);
            AddTo(facts, prefix, value.RootElement);
        }

        return facts;
    }

    private static void AddTo(List<AnswerFact> facts, string path, JsonElement value)
    {
        string name = path.Length == 0 ? "answer" : path.TrimEnd('.');
        switch (value.ValueKind)
        {
            case JsonValueKind.Object:
                foreach (JsonProperty member in value.EnumerateObject())
                {
                    AddTo(facts, $"{path}{member.Name}.", member.Value);
                }

                break;
            case JsonValueKind.Array:
                facts.Add(new AnswerFact(name, "list"));
                foreach (JsonElement one in value.EnumerateArray())
                {
                    AddTo(facts, path, one);
                }

                break;
            case JsonValueKind.True or JsonValueKind.False:
                facts.Add(new AnswerFact(name, value.GetRawText(), "boolean"));
                break;
            default:
                facts.Add(new AnswerFact(
                    name, value.ToString(), value.ValueKind.ToString().ToLowerInvariant()));
                break;
        }
    }

    // Arguments are identified by position; options by name, with the values that they accept.
    private static IEnumerable<AnswerFact> OfHelp(string text)
    {
        string usage = Regex.Match(text, "^Usage:\n(?<line>.*)$", Lines).Groups["line"].Value;
        int place = 0;
        foreach (Match argument in Regex.Matches(usage, @"(?<open>\[?)<(?<value>[^>]+)>"))
        {
            place++;
            foreach (AnswerFact fact in OfOption($"argument {place}", argument.Groups["value"].Value,
                isRequired: argument.Groups["open"].Length == 0))
            {
                yield return fact;
            }
        }

        const string Option =
            @"^  (-\w, )?(?<name>--[\w-]+)(, (?<name>--[\w-]+))*( <(?<value>[^>]+)>)?(?<must> \(REQUIRED\))?";
        foreach (Match option in Regex.Matches(text, Option, Lines))
        {
            foreach (AnswerFact fact in option.Groups["name"].Captures.SelectMany(
                name => OfOption(name.Value, option.Groups["value"].Value, option.Groups["must"].Success)))
            {
                yield return fact;
            }
        }
    }

    private static IEnumerable<AnswerFact> OfOption(string name, string value, bool isRequired) =>
    [
        new(name, value.Length > 0 ? "with a value" : "alone"),
        .. isRequired ? [new AnswerFact(name, Required)] : Array.Empty<AnswerFact>(),
        .. value.Contains('|') && value.Any(one => char.IsLower(one) || char.IsDigit(one))
            ? value.Split('|').Select(word => new AnswerFact(name, word)) : [],
    ];
}
