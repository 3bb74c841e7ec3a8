using System.CommandLine;
using System.CommandLine.Completions;

namespace Ublk.Cli.Help;

/// <summary>A command, argument or option in a list of the help.</summary>
/// <param name="Term">How it is typed.</param>
internal sealed record HelpRow(string Term, string Text)
{
    public static HelpRow Of(Symbol symbol) => symbol switch
    {
        Option option => new(TermOf(option), option.Description + DefaultOf(option)),
        Argument => new($"<{symbol.Name}>", symbol.Description ?? ""),
        _ => new(symbol.Name, symbol.Description ?? ""),
    };

    private static string TermOf(Option option)
    {
        string term = string.Join(", ", option.Aliases.Append(option.Name).OrderBy(name => name.Length));
        if (TakesValue(option))
        {
            term += $" <{option.HelpName ?? ValuesOf(option)}>";
        }

        return option.Required ? $"{term} (REQUIRED)" : term;
    }

    private static bool TakesValue(Option option) => option.Arity.MaximumNumberOfValues > 0 &&
        option.ValueType != typeof(bool) && option.ValueType != typeof(bool?);

    private static string ValuesOf(Option option)
    {
        string[] choices = [.. option.GetCompletions(CompletionContext.Empty).Select(one => one.Label)];
        return choices.Length > 0 ? string.Join('|', choices) : option.Name.TrimStart('-').ToUpperInvariant();
    }

    // A description that names the default says it better than the value does: "1h", not 3600.
    private static string DefaultOf(Option option)
    {
        bool isDescribed = option.Description?.Contains("default", StringComparison.Ordinal) == true;
        if (isDescribed || !TakesValue(option) || !option.HasDefaultValue)
        {
            return "";
        }

        string value = $"{option.GetDefaultValue()}";
        return value.Length == 0 ? "" : $" (default: {value})";
    }
}
