using System.ComponentModel.DataAnnotations;
using System.Reflection;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Drills;
using Ublk.Tests.Unit.Tidy;

namespace Ublk.Tests.Unit.Admin;

/// <summary>
/// Generates openapi.json from the endpoints, their records and their doc comments. openapi.frame.json has
/// what no declaration says: the servers, the errors, and the forms of the paths' parameters.
/// </summary>
internal sealed class OpenApiDocument
{
    private static readonly (string Tag, Type Api)[] s_tags =
    [
        ("cluster", typeof(ClusterApi)), ("nodes", typeof(NodeApi)), ("tokens", typeof(TokenApi)),
        ("volumes", typeof(VolumeApi)), ("snapshots", typeof(SnapshotApi)), ("data", typeof(DataApi)),
        ("refills", typeof(RefillApi)),
        ("drills", typeof(DrillApi)), ("logins", typeof(LoginApi)), ("access", typeof(AccessApi)),
        ("disks", typeof(DiskApi)), ("standbys", typeof(StandbyApi)), ("sources", typeof(SourceApi)),
        ("services", typeof(ServiceApi)),
    ];

    private readonly JsonObject _document =
        JsonNode.Parse(File.ReadAllText(Repository.Full("tests/Unit/Admin/openapi.frame.json")))!.AsObject();

    public static IReadOnlyList<Endpoint> Endpoints { get; } =
        [.. s_tags.SelectMany(tag => Declared<Endpoint>(tag.Api)).Select(one => one.Value)];

    private JsonObject Schemas => _document["components"]!["schemas"]!.AsObject();

    public static JsonObject Generate()
    {
        var generator = new OpenApiDocument();
        JsonObject document = generator._document, paths = [];
        foreach ((string tag, Type api) in s_tags)
        {
            foreach ((PropertyInfo declaration, Endpoint endpoint) in Declared<Endpoint>(api))
            {
                (paths[endpoint.Path] ??= new JsonObject())[endpoint.Method.ToLowerInvariant()] =
                    generator.OperationOf(declaration, endpoint, tag);
            }
        }

        _ = generator.SchemaOf(typeof(Problem));
        document.Insert(document.IndexOf("security"), "tags", new JsonArray(
            [.. s_tags.Select(tag => Object(("name", tag.Tag), ("description", DocComments.Of(tag.Api))))]));
        document.Insert(document.IndexOf("components"), "paths", paths);
        return document;
    }

    public static IEnumerable<(PropertyInfo Declaration, T Value)> Declared<T>(Type type) =>
        type.GetProperties(BindingFlags.Public | BindingFlags.Static)
            .Where(property => property.PropertyType.IsAssignableTo(typeof(T)))
            .Select(property => (property, (T)property.GetValue(null)!));

    // Leaves out the members that are null.
    private static JsonObject Object(params (string Name, JsonNode? Value)[] members) => new(members
        .Where(member => member.Value is not null).Select(
            member => KeyValuePair.Create(member.Name, member.Value)));

    private static JsonArray Words(IEnumerable<string> words) => [.. words.Select(word => (JsonNode)word)];

    private static JsonObject Reference(string kind, string name) =>
        Object(("$ref", $"#/components/{kind}/{name}"));

    private static JsonArray? SecurityOf(Endpoint endpoint) => endpoint switch
    {
        { RemoteRefusal: not null } => [Object()],
        { IsForStandby: true } => [Object(), AccessOf(endpoint.Role), AccessOf(AccessRole.Standby)],
        { Role: AccessRole.Read } => null,
        _ => [Object(), AccessOf(endpoint.Role)],
    };

    private static JsonObject AccessOf(AccessRole role) => Object(("access", Words([ValueWords.Of(role)])));

    // In a reply, a zero that no initializer has set is no default worth naming.
    private static JsonNode? DefaultOf(JsonTypeInfo record, JsonPropertyInfo property, bool isRequest)
    {
        ConstructorInfo constructor = record.Type.GetConstructors().Single();
        object? value = property.IsRequired ? null : property.Get!(constructor.Invoke(
            [.. constructor.GetParameters().Select(one => one.HasDefaultValue ? one.DefaultValue : null)]));
        bool isZero = value is ValueType && value.Equals(Activator.CreateInstance(value.GetType()));
        return value is null or Enum || (isZero && !isRequest) ? null : JsonSerializer.SerializeToNode(value);
    }

    private JsonObject OperationOf(PropertyInfo declaration, Endpoint endpoint, string tag)
    {
        (PropertyInfo Declaration, PathParameter Value)[] known =
            [.. Declared<PathParameter>(typeof(PathParameter)),
                .. Declared<PathParameter>(declaration.DeclaringType!)];
        JsonArray parameters = [.. endpoint.Parameters.Select(parameter =>
            Reference("parameters", known.Single(one => one.Value == parameter).Declaration.Name))];
        if (endpoint.After is { } after)
        {
            parameters.Add(Object(
                ("name", "after"), ("in", "query"), ("description", after),
                ("schema", SchemaOf(typeof(ulong)))));
        }

        bool isRequired =
            endpoint.GetType().GetProperty(nameof(Endpoint<,>.EmptyBody))!.GetValue(endpoint) is null;
        return Object(
            ("operationId", JsonNamingPolicy.CamelCase.ConvertName(declaration.Name)),
            ("summary", DocComments.Of(declaration)), ("description", DocComments.Of(declaration, "remarks")),
            ("security", SecurityOf(endpoint)), ("tags", Words([tag])),
            ("parameters", parameters.Count > 0 ? parameters : null),
            ("requestBody", ContentOf(endpoint.RequestType) is { } body
                ? Object(("required", isRequired), ("content", body)) : null),
            ("responses", Object(
                ($"{(int)endpoint.Status}", Object(
                    ("description", DocComments.Of(declaration, "value")),
                    ("content", ContentOf(endpoint.ReplyType)))),
                ("default", Reference("responses", "Problem")))));
    }

    private JsonObject? ContentOf(Type body)
    {
        if (body == typeof(Nothing))
        {
            return null;
        }

        if (body == typeof(byte[]))
        {
            return Content(AdminMedia.BytesType, Object(("type", "string"), ("format", "binary")));
        }

        if (body == typeof(IAsyncEnumerable<EventView>))
        {
            return Content("text/event-stream", SchemaOf(typeof(EventView)));
        }

        return Content(
            AdminMedia.JsonType, body == typeof(JsonElement) ? Object(("type", "object")) : SchemaOf(body));

        static JsonObject Content(string media, JsonObject schema) =>
            Object((media, Object(("schema", schema))));
    }

    private JsonObject SchemaOf(Type type) => Type.GetTypeCode(type) switch
    {
        _ when type.IsEnum => Named(type, () => Object(
            ("type", "string"), ("enum", Words(WordsOf(type))), ("description", DescriptionOfWords(type)))),
        TypeCode.String => Object(("type", "string")),
        TypeCode.Boolean => Object(("type", "boolean")),
        TypeCode.Double => Object(("type", "number"), ("format", "double")),
        TypeCode.Int32 or TypeCode.Int64 =>
            Object(("type", "integer"), ("format", type.Name.ToLowerInvariant())),
        TypeCode.UInt32 or TypeCode.UInt64 =>
            Object(("type", "integer"), ("format", type.Name.ToLowerInvariant()), ("minimum", 0)),
        _ when type == typeof(DateTimeOffset) => Object(("type", "string"), ("format", "date-time")),
        _ when type.GenericTypeArguments is [_, var value] =>
            Object(("type", "object"), ("additionalProperties", SchemaOf(value))),
        _ when type.IsGenericType =>
            Object(("type", "array"), ("items", SchemaOf(type.GenericTypeArguments[0]))),
        _ => Named(type, () => RecordOf(AdminJson.Default.GetTypeInfo(type)!)),
    };

    private static IEnumerable<string> WordsOf(Type words) =>
        Enum.GetNames(words).Select(JsonNamingPolicy.KebabCaseLower.ConvertName);

    // An enum with remarks is described by the comments of its words.
    private static string? DescriptionOfWords(Type words) => DocComments.Of(words, "remarks") is null
        ? DocComments.Of(words)
        : string.Join(' ', WordsOf(words).Zip(
            Enum.GetNames(words), (word, name) => $"{word}: {DocComments.Of(words.GetField(name)!)}"));

    private JsonObject Named(Type type, Func<JsonObject> describe)
    {
        Schemas[type.Name] ??= describe();
        return Reference("schemas", type.Name);
    }

    // A request may say null and nothing unknown. A reply leaves out what is null, and may grow.
    private JsonObject RecordOf(JsonTypeInfo record)
    {
        bool isRequest = Endpoints.Any(endpoint => endpoint.RequestType == record.Type);
        JsonArray required = Words(record.Properties.Where(property => isRequest ? property.IsRequired
            : !property.IsGetNullable || property.CustomConverter is not null).Select(property =>
                property.Name));
        return Object(
            ("type", "object"), ("description", DocComments.Of(record.Type)),
            ("properties", Object([.. record.Properties.Select(
                property => (property.Name, (JsonNode?)MemberOf(record, property, isRequest)))])),
            ("required", required.Count > 0 ? required : null),
            ("additionalProperties", isRequest ? false : null));
    }

    private JsonObject MemberOf(JsonTypeInfo record, JsonPropertyInfo property, bool isRequest)
    {
        var declaration = (MemberInfo)property.AttributeProvider!;
        Type type = Nullable.GetUnderlyingType(property.PropertyType) ?? property.PropertyType;
        JsonObject member = property.CustomConverter is null ? SchemaOf(type)
            : Object(("type", "string"), ("enum", Words([.. WordsOf(type), "unknown"])));
        if (isRequest && property.IsGetNullable && member["type"] is { } plain)
        {
            member["type"] = Words([(string)plain!, "null"]);
        }
        else if (isRequest && property.IsGetNullable)
        {
            member = Object(("oneOf", new JsonArray(member, Object(("type", "null")))));
        }

        if (declaration.GetCustomAttribute<RangeAttribute>() is { } range)
        {
            (member["minimum"], member["maximum"]) = ((double)range.Minimum, (double)range.Maximum);
        }

        member["description"] = DocComments.Of(declaration);
        if (DefaultOf(record, property, isRequest) is { } usual)
        {
            member["default"] = usual;
        }

        return member;
    }
}
