using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Tidy;
using Xunit;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>An older voter silently drops an unknown member, so a new one needs a level.</summary>
public sealed class CommandMemberTests
{
    private const string ReleasedFile = "tests/Unit/Metadata/released-members.txt";

    // The new members that need no level, each with the reason.
    private static readonly Dictionary<string, string> s_droppable = new(StringComparer.Ordinal)
    {
        ["AttachmentRecord.service"] = "It is set only once a service has raised the level.",
        ["EndJobStep.atMs"] = "No command's effect depends on it.",
        ["JobRecord.endedAtMs"] = "No command's effect depends on it.",
        ["JobRecord.checksStop"] = "A level would keep an upgrade from using maintenance.",
        ["RestoreRecord.group"] = "Without it, each restore counts as a single one.",
    };

    private static readonly HashSet<string> s_released = new(
        from line in File.ReadLines(Repository.Full(ReleasedFile))
        where !line.StartsWith('#')
        let words = line.Split(' ')
        from member in words.Skip(1)
        select $"{words[0]}.{member}",
        StringComparer.Ordinal);

    private static readonly (Type Command, CommandSample Sample)[] s_samples =
    [
        .. from kind in MetadataJson.Default.ClusterCommand.PolymorphismOptions!.DerivedTypes
           from sample in CommandSample.AllOf(kind.DerivedType)
           select (kind.DerivedType, sample),
    ];

    [Fact]
    public void EveryNewMemberAndValueHasTheLevelOfThisRelease()
    {
        string release = Version.Parse(ProgramVersion.Text.Split('+')[0]).ToString(2);
        string[] unguarded =
        [
            .. from one in s_samples
               let added = one.Sample.Names.FirstOrDefault(name => !s_released.Contains(name))
               where added is not null && !s_droppable.ContainsKey(added)
               where CommandLevels.ReleaseOf(one.Sample.LevelAs(one.Command)) != release
               select $"{one.Command.Name}: {string.Join(" > ", one.Sample.Names)}",
        ];
        Assert.True(
            unguarded.Length == 0,
            $"Give these a level of release {release} in CommandLevels.Listed. If an older voter may drop " +
            $"one, give the reason in {nameof(s_droppable)}. If a release has it, add it to " +
            $"{ReleasedFile}.\n{string.Join('\n', unguarded)}");
    }

    // The first match in the table wins, so a line that stands too low is hidden by others.
    [Fact]
    public void NoMemberLowersTheLevelOfAnother() => Assert.Empty(
        from one in s_samples
        let level = one.Sample.LevelAs(one.Command)
        join other in s_samples on one.Command equals other.Command
        where one.Sample.Names[0] != other.Sample.Names[0]
        let both = one.Sample.With(other.Sample)
        where both.LevelAs(one.Command) < level
        select $"{one.Command.Name} {both.Json} has a level below {level}");

    [Fact]
    public void EveryListedMemberExists() => Assert.Empty(s_released.Concat(s_droppable.Keys)
        .Except(s_samples.SelectMany(one => one.Sample.Names), StringComparer.Ordinal));
}
