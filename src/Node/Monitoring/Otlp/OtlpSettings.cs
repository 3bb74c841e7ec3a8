using System.Globalization;
using System.Text.RegularExpressions;
using Ublk.Common;

namespace Ublk.Node.Monitoring.Otlp;

/// <summary>Where and how one signal is sent.</summary>
/// <param name="Endpoint">With HTTP the whole URL; with gRPC the server.</param>
/// <param name="IsGrpc">Whether the protocol is gRPC, not protobuf over HTTP.</param>
/// <param name="Headers">Sent with every request. They may be secret.</param>
/// <param name="Timeout">Of one request.</param>
/// <param name="IsCompressed">Whether with gzip.</param>
internal sealed record OtlpTarget(
    Uri Endpoint, bool IsGrpc, IReadOnlyDictionary<string, string> Headers, TimeSpan Timeout,
    bool IsCompressed)
{
    /// <summary>PEM file of the authorities that are trusted; null for those of the host.</summary>
    public string? Authorities { get; init; }

    /// <summary>PEM file of the certificate that the node shows; null for none.</summary>
    public string? Certificate { get; init; }

    /// <summary>PEM file of its key; null if the certificate's file holds it.</summary>
    public string? Key { get; init; }

    /// <summary>The endpoint without a password or a query, for the log.</summary>
    public override string ToString() => $"{Endpoint.Scheme}://{Endpoint.Authority}{Endpoint.AbsolutePath}";
}

/// <summary>
/// What the OTEL_ variables ask for. The library would ignore a wrong value, and send to its default address.
/// Source: opentelemetry.io/docs/specs/otel/protocol/exporter.
/// </summary>
/// <param name="Metrics">Null if none are exported.</param>
/// <param name="Traces">Null if none are exported.</param>
/// <param name="Interval">Between two exports of metrics.</param>
internal sealed partial record OtlpSettings(OtlpTarget? Metrics, OtlpTarget? Traces, TimeSpan Interval)
{
    private const string Prefix = "OTEL_EXPORTER_OTLP_";

    /// <summary>Reads the variables; an empty one counts as unset.</summary>
    /// <exception cref="CommandException">A value is wrong.</exception>
    public static OtlpSettings Read(Func<string, string?> environment)
    {
        Variable Get(string name) =>
            new(name, environment(name)?.Trim() is { Length: > 0 } value ? value : null);

        bool isOff = Get("OTEL_SDK_DISABLED").Choice("false", "true") == "true";
        return new OtlpSettings(
            isOff ? null : TargetOf("METRICS", Get), isOff ? null : TargetOf("TRACES", Get),
            Get("OTEL_METRIC_EXPORT_INTERVAL").Milliseconds(usual: 60_000));
    }

    private static OtlpTarget? TargetOf(string signal, Func<string, Variable> get)
    {
        Variable Option(string name) =>
            get($"{Prefix}{signal}_{name}") is { Value: not null } own ? own : get($"{Prefix}{name}");

        if (get($"OTEL_{signal}_EXPORTER").Choice("otlp", "none") == "none")
        {
            return null;
        }

        bool isGrpc = Option("PROTOCOL").Choice("http/protobuf", "grpc") == "grpc";
        Variable endpoint = Option("ENDPOINT");
        if (!Uri.TryCreate(endpoint.Value ?? $"http://localhost:{(isGrpc ? 4317 : 4318)}", UriKind.Absolute,
            out Uri? url) || url.Scheme is not ("http" or "https"))
        {
            throw endpoint.Wrong("a URL that begins with http:// or https://");
        }

        if (!isGrpc && endpoint.Name == $"{Prefix}ENDPOINT")
        {
            string path = $"{url.AbsolutePath.TrimEnd('/')}/v1/{signal.ToLowerInvariant()}";
            url = new UriBuilder(url) { Path = path }.Uri;
        }

        return new OtlpTarget(
            url, isGrpc, HeadersOf(Option("HEADERS")), Option("TIMEOUT").Milliseconds(usual: 10_000),
            Option("COMPRESSION").Choice("none", "gzip") == "gzip")
        {
            Authorities = Option("CERTIFICATE").Value,
            Certificate = Option("CLIENT_CERTIFICATE").Value,
            Key = Option("CLIENT_KEY").Value,
        };
    }

    private static Dictionary<string, string> HeadersOf(Variable variable)
    {
        var headers = new Dictionary<string, string>(StringComparer.OrdinalIgnoreCase);
        foreach (string pair in (variable.Value ?? "").Split(',', StringSplitOptions.RemoveEmptyEntries))
        {
            if (Header().Match(Uri.UnescapeDataString(pair.Trim())) is not { Success: true } header)
            {
                throw variable.Wrong("NAME=VALUE,NAME=VALUE in printable ASCII, without Content- headers");
            }

            headers[header.Groups["name"].Value] = header.Groups["value"].Value.Trim();
        }

        return headers;
    }

    [GeneratedRegex(@"^(?![Cc]ontent-)(?<name>[A-Za-z0-9_.-]+) *=(?<value>[ -~]*)\z")]
    private static partial Regex Header();

    private sealed record Variable(string Name, string? Value)
    {
        // The first word is the default.
        public string Choice(params string[] words) => (Value?.ToLowerInvariant() ?? words[0]) is var word &&
            words.Contains(word, StringComparer.Ordinal) ? word : throw Wrong(string.Join(" or ", words));

        public TimeSpan Milliseconds(int usual)
        {
            if (Value is null)
            {
                return TimeSpan.FromMilliseconds(usual);
            }

            if (!int.TryParse(Value, NumberStyles.None, CultureInfo.InvariantCulture, out int number) ||
                number <= 0)
            {
                throw Wrong("a number of milliseconds above 0");
            }

            return TimeSpan.FromMilliseconds(number);
        }

        // Without the value, which may be a secret.
        public CommandException Wrong(string expected) => new(
            ExitCode.Usage,
            $"the variable {Name} must be {expected}",
            "correct it (systemctl edit qublk), or set telemetry to off");
    }
}
