using System.Net;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Daemon;
using Ublk.Node.Daemon.Remote;
using Ublk.Node.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>The API's description says what the API does, and nothing else.</summary>
public sealed class OpenApiTests
{
    private static readonly JsonElement s_document = Read();

    private static readonly IReadOnlyList<AdminRoute> s_routes =
        AdminApi.Routes(_ => throw new InvalidOperationException());

    [Fact]
    public async Task ItIsServed()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        (HttpStatusCode status, string type, string body) =
            await host.AskAsync("GET", "/v1/openapi.json", null);
        Assert.Equal((HttpStatusCode.OK, "application/json"), (status, type));
        using var served = JsonDocument.Parse(body);
        Assert.True(JsonElement.DeepEquals(s_document, served.RootElement));
        Assert.StartsWith("3.1", served.RootElement.GetProperty("openapi").GetString(),
            StringComparison.Ordinal);
    }

    [Fact]
    public void RoutesAreThoseOfTheTable()
    {
        IEnumerable<string> described = Paths().SelectMany(path => path.Value.EnumerateObject()
            .Select(method => $"{method.Name.ToUpperInvariant()} {path.Name}"));
        Assert.Equal(
            s_routes.Select(route => $"{route.Method} {route.Path}").Order(StringComparer.Ordinal),
            described.Order(StringComparer.Ordinal), StringComparer.Ordinal);
        string[] names = [.. Paths().SelectMany(path => path.Value.EnumerateObject())
            .Select(method => method.Value.GetProperty("operationId").GetString()!)];
        Assert.Equal(names.Length, names.Distinct(StringComparer.Ordinal).Count());
    }

    [Fact]
    public void RoutesSayWhatGoesInAndComesOut()
    {
        foreach (AdminRoute route in s_routes)
        {
            JsonElement operation = OperationOf(route);
            JsonElement answer =
                operation.GetProperty("responses").GetProperty(route.Status.ToString());
            Assert.Equal("#/components/responses/Problem", operation.GetProperty("responses")
                .GetProperty("default").GetProperty("$ref").GetString());
            if (route.Answer is { } type)
            {
                Assert.Equal(Reference(type.Type), SchemaOf(answer));
            }

            if (route.Request is { } request)
            {
                Assert.Equal(Reference(request.Type), SchemaOf(operation.GetProperty("requestBody")));
                Assert.Equal(route.UsualRequest is null,
                    operation.GetProperty("requestBody").GetProperty("required").GetBoolean());
            }
            else if (route.TakesBytes)
            {
                Assert.Equal(RequestReader.BytesType, operation.GetProperty("requestBody")
                    .GetProperty("content").EnumerateObject().Single().Name);
            }
            else
            {
                Assert.False(operation.TryGetProperty("requestBody", out _), route.Path);
            }

            string[] parameters = operation.TryGetProperty("parameters", out JsonElement found)
                ? [.. found.EnumerateArray().Select(NameOf)] : [];
            IEnumerable<string> expected = route.Path.Split('/').Where(part => part.StartsWith('{'))
                .Select(part => part.Trim('{', '}')).Concat(route.HasAfter ? ["after"] : []);
            Assert.Equal(expected, parameters, StringComparer.Ordinal);
        }
    }

    [Fact]
    public void OperationsHaveASummaryAndAKnownTag() => Assert.All(s_routes, route =>
    {
        Assert.NotEmpty(OperationOf(route).GetProperty("summary").GetString()!);
        Assert.Contains(
            Assert.Single(Strings(OperationOf(route), "tags")),
            s_document.GetProperty("tags").EnumerateArray().Select(NameOf), StringComparer.Ordinal);
    });

    [Fact]
    public void RolesAreThoseOfTheProgram() => Assert.All(s_routes, route =>
    {
        var administrator = new AccessRecord("admin", AccessRole.Administer, "", 0);
        string expected = RemoteRules.RefusalOf(administrator, route) is not null ? "[{}]"
            : $$"""[{},{"access":["{{ValueWords.Of(RemoteRules.RoleFor(route))}}"]}]""";
        JsonElement security = OperationOf(route).TryGetProperty("security", out JsonElement own)
            ? own : s_document.GetProperty("security");
        Assert.True(
            JsonElement.DeepEquals(JsonElement.Parse(expected), security),
            $"give {route.Name} \"security\": {expected}");
    });

    [Fact]
    public void EachStatusOfAFailureIsExplained() => Assert.All(Enum.GetValues<ExitCode>(), code =>
        Assert.Contains(
            $"{Problems.Of(new CommandException(code, "no"))!.Status} ",
            s_document.GetProperty("components").GetProperty("responses").GetProperty("Problem")
                .GetProperty("description").GetString()));

    [Fact]
    public void SchemasHaveTheMembersOfTheRecords()
    {
        JsonTypeInfo[] records =
        [
            .. s_routes.SelectMany(route => new[] { route.Request, route.Answer }).OfType<JsonTypeInfo>()
                .Where(type => type.Kind == JsonTypeInfoKind.Object),
            AdminJson.Default.EventView, AdminJson.Default.Problem, AdminJson.Default.Finding,
            AdminJson.Default.ReplicaView, AdminJson.Default.AttachmentView,
            AdminJson.Default.SharingView, AdminJson.Default.SharerView,
            AdminJson.Default.ReplicaMoveView, AdminJson.Default.AuditRecord, AdminJson.Default.AuditHead,
            AdminJson.Default.RestartView, AdminJson.Default.Obstacle, AdminJson.Default.AbilityView,
            AdminJson.Default.NodeLossView, AdminJson.Default.VolumeFateView, AdminJson.Default.Precheck,
            AdminJson.Default.AffectedVolume, AdminJson.Default.SurveyedReplica,
            AdminJson.Default.NodeCounters, AdminJson.Default.VolumeCounters, AdminJson.Default.Latencies,
            AdminJson.Default.RequestCounters, AdminJson.Default.WaitingRequests,
            AdminJson.Default.ReplicaCounters,
        ];
        var described = new SortedSet<string>(StringComparer.Ordinal);
        foreach (JsonTypeInfo record in records.DistinctBy(type => type.Type))
        {
            JsonElement schema = Schema(record.Type.Name);
            described.Add(record.Type.Name);
            Assert.Equal(
                record.Properties.Select(property => property.Name),
                schema.GetProperty("properties").EnumerateObject().Select(member => member.Name),
                StringComparer.Ordinal);
            bool isRequest = s_routes.Any(route => route.Request?.Type == record.Type);
            IEnumerable<string> required = record.Properties.Where(
                property => isRequest ? property.IsRequired
                    : !property.IsGetNullable || property.CustomConverter is not null)
                .Select(property => property.Name);
            Assert.Equal(required, Strings(schema, "required"), StringComparer.Ordinal);
            Assert.Equal(isRequest, schema.TryGetProperty("additionalProperties", out JsonElement more) &&
                !more.GetBoolean());
            foreach (JsonPropertyInfo property in record.Properties)
            {
                JsonElement member = schema.GetProperty("properties").GetProperty(property.Name);
                Assert.Equal(TypeOf(property, isRequest), TypeOf(member));
                Assert.True(member.TryGetProperty("description", out _), property.Name);
            }
        }

        IEnumerable<string> all = s_document.GetProperty("components").GetProperty("schemas")
            .EnumerateObject().Where(schema => !schema.Value.TryGetProperty("enum", out _))
            .Select(schema => schema.Name).Order(StringComparer.Ordinal);
        Assert.Equal(described, all, StringComparer.Ordinal);
    }

    [Fact]
    public void WordsAreThoseOfTheProgram()
    {
        Same<Acknowledgement>();
        Same<QuorumLossPolicy>();
        Same<FailoverPolicy>();
        Same<DegradePolicy>();
        Same<NodeStanding>();
        Same<VolumeStanding>();
        Same<JobStage>();
        Same<DrillStage>();
        Same<Verdict>();
        Same<WhatIfOutcome>();
        Same<LogThreshold>();
        Same<AccessRole>();
        Same<SnapshotMethod>();
        Same<SnapshotConsistency>();

        Stages<PrimaryStage>("AttachmentView");
        Stages<ReplicaStage>("ReplicaView");

        static void Stages<T>(string view) where T : struct, Enum => Assert.Equal(
            [.. ValueWords.Of<T>(), "unknown"],
            Strings(Schema(view).GetProperty("properties").GetProperty("stage"), "enum"),
            StringComparer.Ordinal);

        static void Same<T>() where T : struct, Enum => Assert.Equal(
            ValueWords.Of<T>(), Strings(Schema(typeof(T).Name), "enum"), StringComparer.Ordinal);
    }

    [Fact]
    public void DefaultsAreThoseOfTheRecords()
    {
        var volume = new VolumeRequest { Name = "", SizeBytes = 0 };
        Assert.Equal(volume.BlockBytes, Default("VolumeRequest", "blockBytes").GetInt32());
        Assert.Equal(new TokenRequest().TtlSeconds, Default("TokenRequest", "ttlSeconds").GetInt64());
        Assert.Equal(new TokenRequest().Uses, Default("TokenRequest", "uses").GetInt32());
    }

    [Fact]
    public void BucketsAreThoseOfTheProgram() => Assert.EndsWith(
        $": {string.Join(", ", Latencies.BoundsSeconds.Select(bound => $"{bound:0.######}"))}.",
        Schema(nameof(Latencies)).GetProperty("properties").GetProperty("counts").GetProperty("description")
            .GetString(), StringComparison.Ordinal);

    private static JsonElement Read()
    {
        using Stream stream = typeof(AdminApi).Assembly.GetManifestResourceStream("openapi.json")!;
        using var document = JsonDocument.Parse(stream);
        return document.RootElement.Clone();
    }

    private static JsonElement.ObjectEnumerator Paths() => s_document.GetProperty("paths").EnumerateObject();

    private static JsonElement OperationOf(AdminRoute route) =>
        s_document.GetProperty("paths").GetProperty(route.Path).GetProperty(route.Method.ToLowerInvariant());

    private static JsonElement Schema(string name) =>
        s_document.GetProperty("components").GetProperty("schemas").GetProperty(name);

    private static JsonElement Default(string schema, string member) =>
        Schema(schema).GetProperty("properties").GetProperty(member).GetProperty("default");

    private static IEnumerable<string> Strings(JsonElement schema, string name) =>
        schema.TryGetProperty(name, out JsonElement list)
            ? list.EnumerateArray().Select(item => item.GetString()!) : [];

    private static string Reference(Type type) => type.IsGenericType
        ? $"list of {Reference(type.GetGenericArguments()[0])}" : $"#/components/schemas/{type.Name}";

    private static string SchemaOf(JsonElement body)
    {
        JsonElement schema = body.GetProperty("content").GetProperty("application/json")
            .GetProperty("schema");
        return schema.TryGetProperty("items", out JsonElement items)
            ? $"list of {items.GetProperty("$ref").GetString()}" : schema.GetProperty("$ref").GetString()!;
    }

    // A parameter, or a reference to one.
    private static string NameOf(JsonElement parameter) =>
        parameter.TryGetProperty("$ref", out JsonElement reference)
            ? s_document.GetProperty("components").GetProperty("parameters")
                .GetProperty(reference.GetString()!.Split('/')[^1]).GetProperty("name").GetString()!
            : parameter.GetProperty("name").GetString()!;

    private static string TypeOf(JsonPropertyInfo property, bool isRequest)
    {
        Type plain = Nullable.GetUnderlyingType(property.PropertyType) ?? property.PropertyType;
        string name = plain == typeof(string) || plain == typeof(DateTimeOffset) ||
            property.CustomConverter is not null ? "string"
            : plain == typeof(bool) ? "boolean"
            : plain == typeof(double) ? "number"
            : plain.IsPrimitive ? "integer"
            : plain == typeof(IReadOnlyList<string>) || plain == typeof(IReadOnlyList<long>) ? "array"
            : plain.IsGenericType ? $"list of {Reference(plain.GetGenericArguments()[0])}"
            : Reference(plain);
        return isRequest && property.IsGetNullable ? $"{name} or null" : name;
    }

    private static string TypeOf(JsonElement schema)
    {
        if (schema.TryGetProperty("$ref", out JsonElement reference))
        {
            return reference.GetString()!;
        }

        if (schema.TryGetProperty("oneOf", out JsonElement choices))
        {
            return string.Join(" or ", choices.EnumerateArray().Select(TypeOf));
        }

        if (schema.TryGetProperty("items", out JsonElement items) &&
            items.TryGetProperty("$ref", out JsonElement item))
        {
            return $"list of {item.GetString()}";
        }

        JsonElement type = schema.GetProperty("type");
        return type.ValueKind == JsonValueKind.String ? type.GetString()!
            : string.Join(" or ", type.EnumerateArray().Select(one => one.GetString()));
    }
}
