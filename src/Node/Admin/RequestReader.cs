using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Admin;

/// <summary>
/// Reads request bodies: one JSON object each, with only the members of the request's type. Errors say where
/// the problem is.
/// </summary>
internal static class RequestReader
{
    /// <summary>Longest body of a request.</summary>
    public const int MaxBodyBytes = 1 << 20;

    private const int ReadBytes = 16 << 10;

    private static readonly JsonDocumentOptions s_strict = new() { AllowDuplicateProperties = false };

    /// <summary>Reads the body.</summary>
    /// <exception cref="CommandException">The body does not match the type.</exception>
    /// <exception cref="RequestException">The content type is not JSON, or the body is too large.</exception>
    public static async Task<T> ReadAsync<T>(
        HttpRequest request, JsonTypeInfo<T> type, CancellationToken cancellationToken)
    {
        if (!HasBody(request))
        {
            throw Wrong("the body is empty", $"send a JSON object with {Members(type)}");
        }

        if (!request.HasJsonContentType())
        {
            throw new RequestException(StatusCodes.Status415UnsupportedMediaType,
                $"the body is of type '{request.ContentType}'; send Content-Type: application/json");
        }

        try
        {
            using JsonDocument document = JsonDocument.Parse(
                await BytesOfAsync(request, cancellationToken), s_strict);
            return Read(document.RootElement, type);
        }
        catch (JsonException malformed)
        {
            throw Wrong($"the body is not a JSON object: {malformed.Message}");
        }
    }

    /// <summary>Rejects a body on a route that takes none, rather than ignoring it.</summary>
    public static void ExpectNone(HttpRequest request)
    {
        if (HasBody(request))
        {
            throw Wrong($"{request.Method} {request.Path} takes no body", "send none");
        }
    }

    /// <summary>Reads a body of plain bytes, and returns its length.</summary>
    /// <param name="buffer">Has room for <see cref="MaxBodyBytes"/>.</param>
    /// <exception cref="RequestException">The body is of another type, or too large.</exception>
    public static async Task<int> ReadBytesAsync(
        HttpRequest request, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        int length = await request.Body.ReadAtLeastAsync(
            buffer[..MaxBodyBytes], MaxBodyBytes, throwOnEndOfStream: false, cancellationToken);
        byte[] rest = await BytesOfAsync(request, cancellationToken);
        if (rest.Length > 0)
        {
            throw TooLarge();
        }

        if (!string.Equals(request.ContentType, AdminMedia.BytesType, StringComparison.OrdinalIgnoreCase))
        {
            throw new RequestException(StatusCodes.Status415UnsupportedMediaType,
                $"the body is of type '{request.ContentType}'; send Content-Type: {AdminMedia.BytesType}");
        }

        return length;
    }

    /// <summary>Whether the request has a body.</summary>
    public static bool HasBody(HttpRequest request) =>
        request.ContentLength is not 0 and not null ||
        (request.ContentLength is null &&
        request.HttpContext.Features.Get<IHttpRequestBodyDetectionFeature>()?.CanHaveBody == true);

    // Reads even an oversized body to its end: a client that is still sending would miss the error if the
    // connection were closed.
    private static async Task<byte[]> BytesOfAsync(HttpRequest request, CancellationToken cancellationToken)
    {
        using var kept = new MemoryStream();
        byte[] buffer = new byte[ReadBytes];
        long length = 0;
        int read;
        while ((read = await request.Body.ReadAsync(buffer, cancellationToken)) > 0)
        {
            length += read;
            if (length <= MaxBodyBytes)
            {
                await kept.WriteAsync(buffer.AsMemory(0, read), cancellationToken);
            }
        }

        return length <= MaxBodyBytes ? kept.ToArray() : throw TooLarge();
    }

    private static RequestException TooLarge() =>
        new(StatusCodes.Status413PayloadTooLarge, $"the body is too large: {MaxBodyBytes} bytes at most");

    private static T Read<T>(JsonElement body, JsonTypeInfo<T> type)
    {
        if (body.ValueKind != JsonValueKind.Object)
        {
            throw Wrong($"the body is {Kind(body)}", $"send a JSON object with {Members(type)}");
        }

        foreach (JsonProperty member in body.EnumerateObject())
        {
            JsonPropertyInfo known = type.Properties.FirstOrDefault(property => property.Name == member.Name)
                ?? throw Wrong($"there is no member '{member.Name}'", $"expected {Members(type)}");
            if (member.Value.ValueKind == JsonValueKind.Null && !known.IsSetNullable)
            {
                throw Wrong($"the member '{member.Name}' may not be null");
            }
        }

        if (type.Properties.FirstOrDefault(property => IsMissing(property, body)) is { } missing)
        {
            throw Wrong($"the member '{missing.Name}' is missing");
        }

        try
        {
            return body.Deserialize(type)!;
        }
        catch (JsonException wrong)
        {
            // The path is $.member, or $.member[1].
            string path = wrong.Path?.TrimStart('$', '.') ?? "";
            string name = path.Split('[')[0];
            JsonPropertyInfo? member = type.Properties.FirstOrDefault(property => property.Name == name);
            throw Wrong($"the member '{path}' is not {ValueWords.Of(member?.PropertyType)}");
        }
    }

    private static bool IsMissing(JsonPropertyInfo property, JsonElement body) =>
        property.IsRequired && !body.TryGetProperty(property.Name, out _);

    private static string Members(JsonTypeInfo type) => string.Join(", ", type.Properties.Select(
        property => property.IsRequired ? $"{property.Name} (required)" : property.Name));

    private static string Kind(JsonElement body) => body.ValueKind switch
    {
        JsonValueKind.Array => "a list",
        JsonValueKind.Null => "null",
        JsonValueKind.String => "a string",
        JsonValueKind.Number => "a number",
        _ => "true or false",
    };

    private static CommandException Wrong(string problem, string? advice = null) =>
        new(ExitCode.Usage, problem, advice);
}
