using System.Text.RegularExpressions;
using Ublk.ControlPlane.Contracts;
using Ublk.Tests.Unit.Tidy;
using Xunit;

namespace Ublk.Tests.Unit.Events;

/// <summary>The table of severities against the source and the manual, and the filters on it.</summary>
public sealed partial class EventKindTests
{
    [Fact]
    public void TheTableHasExactlyTheKindsThatTheSourceEmits()
    {
        string[] emitted =
        [
            .. Repository.Files.Where(file =>
                file.Split('/') is ["src", "Node" or "ControlPlane" or "Cli", ..] &&
                Path.GetExtension(file) == ".cs")
                .SelectMany(file => KindsIn(file, File.ReadAllText(Repository.Full(file)))),
        ];
        Assert.Empty(emitted.Except(EventKinds.All.Keys, StringComparer.Ordinal));

        // This also shows that the search still finds every way of emitting.
        Assert.Empty(EventKinds.All.Keys.Except(emitted, StringComparer.Ordinal));
    }

    [Theory]
    [InlineData("""_events.Add("new-kind", volume.Name, $"it is {"new"}");""")]
    [InlineData("""host.Tell(volume, "new-kind", "a text");""")]
    [InlineData("""events.Add(""" + "\n" + """    isNew ? "new-kind" : other, subject, "a text");""")]
    public void TheSearchFindsANewKind(string code) =>
        Assert.Contains("new-kind", KindsIn("A.cs", code), StringComparer.Ordinal);

    [Fact]
    public void TheManualListsEachConditionWithItsSeverityAndEnd()
    {
        string manual = File.ReadAllText(Repository.Full("docs/reference/events.md"));
        Assert.All(EventKinds.All.Where(kind => kind.Value > EventSeverity.Note), kind => Assert.Contains(
            $"| `{kind.Key}` | {ValueWords.Of(kind.Value)} | " +
            (EventKinds.EndOf(kind.Key) is { } end ? $"`{end}` |" : "|"), manual));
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

    private static IEnumerable<string> KindsIn(string file, string code)
    {
        IEnumerable<Match> steps = Path.GetFileName(file) == "DrillRun.cs" ? Step().Matches(code) : [];
        foreach (Match call in Emission().Matches(code).Concat(steps))
        {
            foreach (string word in Word().Matches(call.Groups["arguments"].Value)
                .Select(one => one.Groups["word"].Value))
            {
                foreach (string kind in KindsOfWord(file, call, word))
                {
                    yield return kind;
                }
            }
        }
    }

    private static string[] KindsOfWord(string file, Match call, string word)
    {
        if (file.Contains("/Drills/"))
        {
            return [$"drill-{word}"];
        }

        if (Path.GetFileName(file) == "CertificateRenewer.cs")
        {
            return [$"{word}-not-renewed", $"{word}-renewed"];
        }

        bool isCondition = call.Value.StartsWith("new Condition", StringComparison.Ordinal);
        return isCondition && EventKinds.EndOf(word) is { } end ? [word, end] : [word];
    }

    // A call that makes an event, up to its text.
    [GeneratedRegex("""(?:[eE]vents\??\.Add|[aA]udit\??\.Add|(?<![.\w])Add(?=\("daemon)|\bTell|""" +
        """\bDropAsync|\bRecordAsync|\bRecordOf|\bAppendAsync(?=\(")|new ControlNote|new Condition|""" +
        """(?<=BoottimeNs.*\n.*)\bKind(?= = ))(?:\(| = )(?<arguments>(?:"[a-z-]+"|[^";])*)""")]
    private static partial Regex Emission();

    [GeneratedRegex("""^ +\((?<arguments>"[a-z-]+"), """, RegexOptions.Multiline)]
    private static partial Regex Step();

    [GeneratedRegex("\"(?<word>[a-z-]+)\"")]
    private static partial Regex Word();
}
