using System.Text;
using System.Text.RegularExpressions;
using System.Xml.Linq;
using Xunit;

namespace Ublk.Tests.Unit.Tidy;

/// <summary>Project rules that no compiler checks. Each failure says where, and what to do.</summary>
public sealed partial class TidyTests
{
    private const int MaxMethodLines = 70;
    private const int MaxColumns = 110;
    private const int MaxTypeLines = 700;

    // State machines, whose state would only be spread over more types by a split.
    private static readonly string[] s_longTypes =
        ["NbdTransmission", "ClusterMetadata", "ClusterMachine", "ReplicaMachine",
            "FindingCode"]; // The last is a table of constants, with the text of the manual.

    // What each project of the product may refer to.
    private static readonly Dictionary<string, string[]> s_references = new(StringComparer.Ordinal)
    {
        ["Client"] = [],
        ["Uring"] = [],
        ["Wire"] = ["Uring"],
        ["Replication"] = ["Uring", "Wire"],
        ["Frontend"] = ["Uring", "Wire"],
        ["Common"] = ["Uring", "Wire", "Replication", "Frontend"],
        ["ControlPlane"] = ["Common"],
        ["Backups"] = ["Common"],
        ["Local"] = ["Common"],
        ["Node"] = ["ControlPlane"],
        ["Csi"] = ["ControlPlane"],
        ["Cli"] = ["Node", "Backups", "Csi", "Local"],
    };

    private static readonly string[] s_hotPath =
    [
        "src/Uring/", "src/Wire/", "src/Frontend/Ublk/", "src/Frontend/VhostUser/", "src/Replication/Store/",
    ];

    private static readonly string[] s_textEnds =
    [
        ".cs", ".csproj", ".props", ".targets", ".json", ".md", ".txt", ".c", ".h", ".sh", ".yml",
        ".yaml", ".edits",
        ".service", ".conf", ".editorconfig", ".gitignore", ".sln",
    ];

    private static readonly Dictionary<Idiom, string> s_remedies = new()
    {
        [Idiom.ConditionalTask] = "a conditional chooses a completed task; write 'if'",
        [Idiom.DiscardedConditional] = "the value of a conditional is discarded; write 'if'",
        [Idiom.ChainedConditional] = "conditionals are chained; write 'if', early returns or a switch",
        [Idiom.SplitMessage] = "a message is split; pass its problem and its advice separately",
        [Idiom.DiscardedTask] = "a task is discarded; await it, or pass it to Background.Start",
    };

    private readonly List<string> _complaints = [];

    [Fact]
    public void ProjectsReferOnlyDownwards()
    {
        foreach (string file in Files(".csproj", "src/"))
        {
            string name = file.Split('/')[1];
            if (!s_references.TryGetValue(name, out string[]? allowed))
            {
                Complain(file, 1, $"the project {name} is unknown; add it to {nameof(s_references)}");
                continue;
            }

            XDocument project = XDocument.Load(Repository.Full(file));
            foreach (XElement reference in project.Descendants("ProjectReference"))
            {
                string target = reference.Attribute("Include")!.Value.Replace('\\', '/').Split('/')[^2];
                if (!allowed.Contains(target, StringComparer.Ordinal))
                {
                    Complain(file, 1, $"{name} may not refer to {target}; move what both need down");
                }
            }
        }

        AssertClean();
    }

    [Fact]
    public void OnlyUringIsUnsafe()
    {
        foreach (string file in Files(".csproj", "").Concat(Files(".props", "")))
        {
            if (file != "src/Uring/Ublk.Uring.csproj")
            {
                Forbid(file, AllowUnsafe(), "only src/Uring is unsafe; put the pointer work there");
            }
        }

        foreach (string file in Files(".cs", "src/").Where(file => file != "src/Uring/Native/Libc.cs"))
        {
            Forbid(file, NativeImport(), "system calls are declared in src/Uring/Native/Libc.cs only");
        }

        AssertClean();
    }

    [Fact]
    public void MethodsAndLinesAreShort()
    {
        foreach (string file in Files(".cs", "src/").Concat(Files(".cs", "tests/")))
        {
            string[] lines = Lines(file);
            for (int i = 0; i < lines.Length; i++)
            {
                if (lines[i].Length > MaxColumns)
                {
                    Complain(file, i + 1, $"{lines[i].Length} columns, {MaxColumns} at most; wrap the line");
                }
            }

            foreach ((int line, int length, string head) in CodeShape.Methods(lines))
            {
                if (length > MaxMethodLines)
                {
                    Complain(file, line, $"{length} lines, {MaxMethodLines} at most; split {head}");
                }
            }
        }

        AssertClean();
    }

    [Fact]
    public void TypesAreSmall()
    {
        foreach (var type in Files(".cs", "src/").GroupBy(file => file.Split('.')[0], StringComparer.Ordinal))
        {
            int lines = type.Sum(file => Lines(file).Length);
            if (lines > MaxTypeLines && !s_longTypes.Contains(Path.GetFileName(type.Key)))
            {
                Complain(type.First(), 1, $"the type has {lines} lines, {MaxTypeLines} at most; split it");
            }
        }

        AssertClean();
    }

    [Fact]
    public void MethodsAreFoundByTheirBraces()
    {
        string[] lines =
        [
            "public sealed class Sample", "{", "    public Sample(", "        int count)", "    {", "    }",
            "", "    private static async Task<int> Run<T>(T value)", "    {", "        if (value is null)",
            "        {", "        }", "    }", "}",
        ];
        Assert.Equal([(3, 4), (8, 6)], CodeShape.Methods(lines).Select(found => (found.Line, found.Length)));
    }

    [Fact]
    public void ForbiddenIdiomsAreNotUsed()
    {
        foreach (string file in Files(".cs", "src/").Concat(Files(".cs", "tests/")))
        {
            foreach (var (idiom, node) in Idioms.In(File.ReadAllText(Repository.Full(file))))
            {
                bool isTest = file.StartsWith("tests/", StringComparison.Ordinal);
                bool isAllowed = idiom switch
                {
                    // A test may check the parts of a message, and older daemons send theirs whole.
                    Idiom.SplitMessage => isTest || file == "src/Common/ExitCode.cs",
                    Idiom.DiscardedTask => isTest || file == "src/Wire/Background.cs",
                    _ => false,
                };
                if (!isAllowed)
                {
                    int line = node.GetLocation().GetLineSpan().StartLinePosition.Line + 1;
                    Complain(file, line, s_remedies[idiom]);
                }
            }
        }

        AssertClean();
    }

    [Theory]
    [InlineData("await (a ? RunAsync() : Task.CompletedTask);", Idiom.ConditionalTask)]
    [InlineData("return a ? ValueTask.CompletedTask : RunAsync();", Idiom.ConditionalTask)]
    [InlineData("_ = a ? true : throw new IOException();", Idiom.DiscardedConditional)]
    [InlineData("_ = (a ? Open() : Close());", Idiom.DiscardedConditional)]
    [InlineData("return a ? 1 : b ? 2 : 3;", Idiom.ChainedConditional)]
    [InlineData("return a ? (long)(b ? 1 : 2) : 3;", Idiom.ChainedConditional)]
    [InlineData("""return $"{failure.Message.Split("; ")[0]}.";""", Idiom.SplitMessage)]
    [InlineData("""return message?.IndexOf("; ", StringComparison.Ordinal);""", Idiom.SplitMessage)]
    [InlineData("_ = volume?.FollowAsync<int>();", Idiom.DiscardedTask)]
    [InlineData("_ = Task.Run(Close);", Idiom.DiscardedTask)]
    [InlineData("void Close() => _ = pipe.DisposeAsync().AsTask();", Idiom.DiscardedTask)]
    public void EachIdiomIsFound(string code, Idiom expected) =>
        Assert.Equal(expected, Assert.Single(Idioms.In(code)).Idiom);

    [Theory]
    [InlineData("return a ? b?.Count ?? 0 : throw new IOException();")]
    [InlineData("_ = Open(a ? 1 : 2);")]
    [InlineData("async Task F() { _ = await OpenAsync(); _ = Open(await NameAsync()); }")]
    [InlineData("return Task.CompletedTask; // a ? 1 : b ? 2 : 3")]
    [InlineData("""return string.Join("; ", problems);""")]
    public void PlainCodeIsAllowed(string code) => Assert.Empty(Idioms.In(code));

    [Fact]
    public void NamesSayWhatAThingIs()
    {
        foreach (string file in Files(".cs", "src/").Concat(Files(".cs", "tests/")))
        {
            Forbid(file, EmptyName(), "a name that says nothing; name the type after its duty");
            Forbid(file, MetaphorName(), "a metaphor; use the field's word (docs/reference/glossary.md)");
            Forbid(file, OpenMark(), "finish it, or write it down outside the code");
        }

        foreach (string file in Files("", "eng/"))
        {
            Forbid(file, OpenMark(), "finish it, or write it down outside the code");
        }

        AssertClean();
    }

    [Fact]
    public void HotPathUsesNoLinq()
    {
        foreach (string file in Files(".cs", "src/").Where(
            file => s_hotPath.Any(folder => file.StartsWith(folder, StringComparison.Ordinal))))
        {
            Forbid(file, LinqCall(), "LINQ allocates; write the loop");
        }

        AssertClean();
    }

    [Fact]
    public void TextIsClean()
    {
        foreach (string file in Repository.Files.Where(IsText))
        {
            byte[] bytes = File.ReadAllBytes(Repository.Full(file));
            if (bytes.Length == 0)
            {
                continue;
            }

            if (bytes[^1] != '\n')
            {
                Complain(file, 1, "no newline at the end; add one");
            }

            string[] lines = Encoding.UTF8.GetString(bytes).Split('\n');
            for (int i = 0; i < lines.Length; i++)
            {
                if (lines[i].EndsWith('\r'))
                {
                    Complain(file, i + 1, "line ends with CR LF; use LF");
                    break;
                }

                if (lines[i].Length > 0 && char.IsWhiteSpace(lines[i][^1]))
                {
                    Complain(file, i + 1, "white space at the end of the line; remove it");
                }
            }
        }

        AssertClean();
    }

    [Fact]
    public void NothingNamesOneMachine()
    {
        foreach (string file in Repository.Files.Where(IsText))
        {
            Forbid(file, HomePath(), "a path of one machine; make it relative or a parameter");
            Forbid(file, Registry(), "a registry address; leave it to the user's configuration");
        }

        AssertClean();
    }

    [Fact]
    public void ScriptsRunByThemselves()
    {
        const UnixFileMode Execute = UnixFileMode.UserExecute;
        foreach (string file in Repository.Files.Where(IsScript))
        {
            string first = File.ReadLines(Repository.Full(file)).FirstOrDefault("");
            bool isExecutable = (File.GetUnixFileMode(Repository.Full(file)) & Execute) != UnixFileMode.None;
            bool isProgram = isExecutable || first.StartsWith("#!", StringComparison.Ordinal);
            if (isProgram && first != "#!/usr/bin/env bash")
            {
                Complain(file, 1, "begin it with #!/usr/bin/env bash");
            }
            else if (isProgram && !isExecutable)
            {
                Complain(file, 1, "make it executable: git update-index --chmod=+x");
            }
        }

        AssertClean();
    }

    // Programs in eng have no extension; a file with one is data or is sourced.
    private static bool IsScript(string file) =>
        file.StartsWith("eng/", StringComparison.Ordinal) && Path.GetExtension(file) is "" or ".sh" &&
        File.ReadLines(Repository.Full(file)).FirstOrDefault("") is { } first &&
        (first.Contains("bash", StringComparison.Ordinal) || first.Contains("/sh", StringComparison.Ordinal));

    // Lock files are written by the package client, in its own way.
    private static bool IsText(string file) =>
        !file.EndsWith("packages.lock.json", StringComparison.Ordinal) && HasTextEnd(file);

    private static bool HasTextEnd(string file) =>
        s_textEnds.Any(end => file.EndsWith(end, StringComparison.Ordinal)) || IsScript(file);

    private static IEnumerable<string> Files(string end, string folder) => Repository.Files.Where(file =>
        file.StartsWith(folder, StringComparison.Ordinal) && file.EndsWith(end, StringComparison.Ordinal));

    private static string[] Lines(string file) => File.ReadAllLines(Repository.Full(file));

    private void Forbid(string file, Regex pattern, string remedy)
    {
        string[] lines = Lines(file);
        for (int i = 0; i < lines.Length; i++)
        {
            if (pattern.Match(lines[i]) is { Success: true } match)
            {
                Complain(file, i + 1, $"'{match.Value.Trim()}': {remedy}");
            }
        }
    }

    private void Complain(string file, int line, string what) => _complaints.Add($"{file}:{line}: {what}");

    private void AssertClean() => Assert.True(
        _complaints.Count == 0, string.Join('\n', _complaints.Prepend($"{_complaints.Count} findings")));

    [GeneratedRegex(@"<AllowUnsafeBlocks>\s*true")]
    private static partial Regex AllowUnsafe();

    [GeneratedRegex(@"\[(LibraryImport|DllImport)\b")]
    private static partial Regex NativeImport();

    [GeneratedRegex(@"\b(class|struct|interface|enum|record) \w+(Helper|Helpers|Util|Utils|Impl)\b")]
    private static partial Regex EmptyName();

    // The schemas of the admin API keep their published names, which end in View.
    [GeneratedRegex(
        @"\b(class|struct|interface|enum|record) (\w*(Desk|Shelf|Shelves|Sight|Keeper|Surroundings|" +
        @"Stock|Ledger|Board|Fate|Repetition|Questions?)|(Success|Trouble)Book|(Cluster|Shared)Look|" +
        @"(Node|Promised)Room|ClusterSnapshot|GroupCut|CutPlanner|TurnRules|EventTurn|Courier|Errand|" +
        @"Homecoming|Hindrance|HistoryJudge|Patience|Hold|(Replica|Attach|Detach|Scrub|Drill|Cut)Order)\b")]
    private static partial Regex MetaphorName();

    // Written in two parts, or this line would find itself.
    [GeneratedRegex(@"\b(TO" + @"DO|FIX" + @"ME|XX" + @"X|HA" + @"CK)\b")]
    private static partial Regex OpenMark();

    [GeneratedRegex(@"\.(Select|SelectMany|Where|ToList|ToArray|ToDictionary|Any|All|First|FirstOrDefault|" +
        @"Single|Last|OrderBy|Order|GroupBy|Aggregate|Skip|Take|Cast|OfType|Sum|Concat|Distinct)(<\w+>)?\(")]
    private static partial Regex LinqCall();

    [GeneratedRegex(@"(?<![\w.])/(home|root|Users|work" + @")/\w")]
    private static partial Regex HomePath();

    [GeneratedRegex(@"https?://(deb|api\.nuget|www\.nuget|registry\.npmjs|proxy\.golang|pypi)")]
    private static partial Regex Registry();
}
