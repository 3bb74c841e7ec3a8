using System.CommandLine;

namespace Ublk.Cli.Help;

/// <summary>A command, with what its help says about it.</summary>
/// <param name="summary">Its line in the list of commands: at most 70 columns, without a period.</param>
/// <param name="details">Whole sentences, which only its own help shows.</param>
/// <param name="examples">Command lines, as they are typed into a shell after the program's name.</param>
/// <param name="groups">Headings for its subcommands or options, if it has many.</param>
internal sealed class Verb(
    string name, string summary, string? details = null, string[]? examples = null,
    HelpGroup[]? groups = null) : Command(name, summary)
{
    public string? Details { get; } = details;

    public IReadOnlyList<string> Examples { get; } = examples ?? [];

    public IReadOnlyList<HelpGroup> Groups { get; } = groups ?? [];
}

/// <summary>What the help lists under "TOPIC commands" or "TOPIC options".</summary>
internal sealed record HelpGroup(string Topic, string[] Names);
