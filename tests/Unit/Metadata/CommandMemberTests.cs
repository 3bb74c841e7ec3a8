using System.Runtime.CompilerServices;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Tidy;
using Xunit;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>An older voter silently drops an unknown member, so a new one needs a level.</summary>
public sealed class CommandMemberTests
{
    private const string ReleasedFile = "tests/Unit/Metadata/released-members.txt";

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
    public void TheGateKnowsEveryNewMemberAndValue()
    {
        string[] unguarded =
        [
            .. from one in s_samples
               where !one.Sample.Names.All(s_released.Contains)
               where !CommandLevels.IsNew(one.Sample.As(one.Command))
               select $"{one.Command.Name}: {string.Join(" > ", one.Sample.Names)}",
        ];
        Assert.True(
            unguarded.Length == 0,
            $"Add these to CommandLevels.IsNew, or to {ReleasedFile} if the previous release has them.\n" +
            string.Join('\n', unguarded));
    }

    [Fact]
    public void TheGateKnowsEveryNewKind() => Assert.All(
        s_samples.Select(one => one.Command).Distinct().Where(
            kind => !s_released.Any(name => name.StartsWith($"{kind.Name}.", StringComparison.Ordinal))),
        kind => Assert.True(
            CommandLevels.IsNew((ClusterCommand)RuntimeHelpers.GetUninitializedObject(kind))));

    [Fact]
    public void EveryListedMemberExists() => Assert.Empty(
        s_released.Except(s_samples.SelectMany(one => one.Sample.Names), StringComparer.Ordinal));
}
