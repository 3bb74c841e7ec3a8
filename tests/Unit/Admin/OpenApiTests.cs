using System.Net;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Drills;
using Ublk.Node.Drills.Reports;
using Ublk.Tests.Unit.Tidy;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>The API's description says what the API does, and nothing else.</summary>
public sealed class OpenApiTests
{
    private static readonly JsonObject s_document = OpenApiDocument.Generate();
    private static readonly JsonNode s_components = s_document["components"]!;

    private static readonly JsonSerializerOptions s_indented =
        new() { WriteIndented = true, Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    [Fact]
    public void TheFileIsGeneratedFromTheEndpoints() =>
        Golden.Compare("src/Node/Admin/openapi.json", s_document.ToJsonString(s_indented) + "\n");

    [Fact]
    public void EveryDeclaredEndpointIsInTheDocument() => Assert.Empty(
        from type in typeof(ClusterApi).Assembly.GetTypes().Union(typeof(DrillApi).Assembly.GetTypes())
        from declared in OpenApiDocument.Declared<Endpoint>(type)
        where !OpenApiDocument.Endpoints.Contains(declared.Value)
        select declared.Value.Name);

    [Fact]
    public async Task TheOpenApiDocumentIsServed()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        (HttpStatusCode status, string type, string body) =
            await host.AskAsync("GET", "/v1/openapi.json", null);
        Assert.Equal((HttpStatusCode.OK, "application/json"), (status, type));
        Assert.True(JsonNode.DeepEquals(JsonNode.Parse(s_document.ToJsonString()), JsonNode.Parse(body)));
    }

    [Fact]
    public void EverythingIsDescribedAndHasAName()
    {
        JsonNode[] operations = [.. Members(s_document["paths"]).SelectMany(Members)];
        Assert.Distinct(operations.Select(one => (string?)one["operationId"]), StringComparer.Ordinal);
        Assert.All(operations, one => Assert.NotNull(one["summary"]));
        Assert.All(operations, one => Assert.NotNull(Members(one["responses"]).First()["description"]));
        Assert.All(
            Members(s_components["schemas"]).SelectMany(
                schema => Members(schema["properties"]).Append(schema)),
            one => Assert.True(one["description"] is not null, $"{one.GetPath()} needs a doc comment"));
        Assert.All(
            operations.SelectMany(one => one["parameters"]?.AsArray() ?? []).Select(
                one => (string?)one!["$ref"])
                .OfType<string>(),
            name => Assert.True(
                s_components["parameters"]![name.Split('/')[^1]] is not null, $"add {name} to the frame"));
    }

    // The tour itself needs a cluster and minutes, so it would notice a new operation much later.
    [Fact]
    public void TheGeneratedClientsTourNamesEveryOperation()
    {
        string tour = File.ReadAllText(Repository.Full("tests/Api/tour.ts"));
        Assert.All(
            from path in s_document["paths"]!.AsObject()
            from method in path.Value!.AsObject()
            select $"{method.Key.ToUpperInvariant()}(\"{path.Key}\"",
            call => Assert.True(
                tour.Contains(call, StringComparison.Ordinal), $"add {call}) to tests/Api/tour.ts"));
    }

    [Fact]
    public void EachStatusOfAFailureIsExplained() => Assert.All(Enum.GetValues<ExitCode>(), code =>
        Assert.Contains(
            $"{Problems.Of(new CommandException(code, "no"))!.Status} ",
            (string?)s_components["responses"]!["Problem"]!["description"]));

    [Fact]
    public void ReportFilesAreThoseOfTheProgram() => Assert.Equivalent(
        ReportStore.FileNames, s_components["schemas"]!["ReportFile"]!["enum"].Deserialize<string[]>(),
        strict: true);

    [Fact]
    public void BucketsAreThoseOfTheProgram() => Assert.EndsWith(
        $": {string.Join(", ", Latencies.BoundsSeconds.Select(bound => $"{bound:0.######}"))}.",
        (string?)s_components["schemas"]![nameof(Latencies)]!["properties"]!["counts"]!["description"],
        StringComparison.Ordinal);

    private static IEnumerable<JsonNode> Members(JsonNode? node) =>
        node?.AsObject().Select(member => member.Value!) ?? [];
}
