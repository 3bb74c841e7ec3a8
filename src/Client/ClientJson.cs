using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Ublk.Client;

/// <summary>
/// The API's JSON. A request has only the members that are set. A reply may have more members, from a newer
/// daemon, or fewer, from an older one.
/// </summary>
internal static class ClientJson
{
    private static readonly JsonSerializerOptions s_options = new()
    {
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
        TypeInfoResolver = ContractJson.Default.WithAddedModifier(type =>
        {
            foreach (JsonPropertyInfo member in type.Properties)
            {
                member.IsRequired = false;
            }
        }),
    };

    public static byte[] Write<T>(T request)
    {
        ArgumentNullException.ThrowIfNull(request);
        return JsonSerializer.SerializeToUtf8Bytes(request, TypeOf<T>());
    }

    /// <exception cref="JsonException">The text is not of this type.</exception>
    public static T Read<T>(string reply) =>
        JsonSerializer.Deserialize(reply, TypeOf<T>()) ?? throw new JsonException("the reply is null");

    private static JsonTypeInfo<T> TypeOf<T>() => s_options.GetTypeInfo<T>();
}
