using System.Reflection;
using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Monitoring.Conditions;
using Ublk.Tests.Unit.Tidy;
using Xunit;

namespace Ublk.Tests.Unit.Events;

/// <summary>The kinds of events against the manual, and the filters on them.</summary>
public sealed class EventKindTests
{
    [Theory]
    [InlineData("quorum-lost")]
    [InlineData("of-a-newer-release")]
    [InlineData("")]
    public void OnlyTheNameOfAKindIsStoredOrSent(string name)
    {
        string json = $$"""[{"kind":"{{name}}","subject":"db","replica":2}]""";
        Condition[] read = JsonSerializer.Deserialize(json, ConditionJson.Default.ConditionArray)!;
        Assert.Equal(new Condition(EventKinds.Named(name), "db", 2), Assert.Single(read));
        Assert.Equal(json, JsonSerializer.Serialize(read, ConditionJson.Default.ConditionArray));
    }

    [Fact]
    public void TheManualListsEachConditionWithItsSeverityAndEnd()
    {
        string manual = File.ReadAllText(Repository.Full("docs/reference/events.md"));
        Assert.All(EventKinds.All.Where(kind => kind.Severity > EventSeverity.Note), kind => Assert.Contains(
            $"| `{kind}` | {ValueWords.Of(kind.Severity)} | " +
            (EventKinds.EndOf(kind) is { } end ? $"`{end}` |" : "|"), manual));
    }

    [Fact]
    public void TheProgramUsesEachKindAndATestNamesEachCriticalOne()
    {
        static string CodeIn(string folder) => string.Concat(
            from file in Repository.Files
            where file.StartsWith(folder, StringComparison.Ordinal)
            where Path.GetExtension(file) is ".cs" or ".sh"
            where Path.GetFileName(file) != $"{nameof(EventKindTests)}.cs"
            select File.ReadAllText(Repository.Full(file)));

        (string program, string tests) = (CodeIn("src/"), CodeIn("tests/"));
        FieldInfo[] fields = typeof(EventKinds).GetFields();
        Assert.NotEmpty(fields);
        Assert.Empty(
            from field in fields
            let kind = (EventKind)field.GetValue(null)!
            let name = $"EventKinds.{field.Name}"
            where (kind.Ends is null && !program.Contains(name, StringComparison.Ordinal)) ||
                (kind.Severity == EventSeverity.Critical && !tests.Contains(name, StringComparison.Ordinal) &&
                    !tests.Contains(kind.Name, StringComparison.Ordinal))
            select name);
    }

    [Theory]
    [InlineData("attached", "note", true)]
    [InlineData("attached", "warning", false)]
    [InlineData("node-silent", "critical", false)]
    [InlineData("node-heard", "warning", true)]
    [InlineData("node-heard", "critical", false)]
    [InlineData("quorum-restored", "critical", true)]
    [InlineData("of-a-newer-release", "warning", true)]
    public void AFilterThatPassesAConditionPassesItsEnd(string kind, string least, bool passes) =>
        Assert.Equal(
        passes, new EventFilter(ValueWords.Read<EventSeverity>(least)!.Value, null).Passes(kind, "db", ""));

    [Theory]
    [InlineData("attached", "db", "", true)]
    [InlineData("attached", "db2", "", false)]
    [InlineData("node-silent", "db", "", false)]
    [InlineData("request", "db", "POST /v1/volumes/db/scrub", true)]
    [InlineData("request", "db", "POST /v1/nodes/db/drain", false)]
    [InlineData("request", "cluster", "POST /v1/volumes {\"name\":\"db\",", true)]
    [InlineData("request", "cluster", "POST /v1/volumes {\"name\":\"db2\",", false)]
    public void AVolumeIsNotANodeOfItsName(string kind, string subject, string text, bool passes) =>
        Assert.Equal(passes, new EventFilter(EventSeverity.Note, "db").Passes(kind, subject, text));
}
