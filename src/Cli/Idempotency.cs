using System.CommandLine;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli;

/// <summary>
/// What the changing commands share, so that a script can repeat them (docs/integrate/automation.md). It is
/// all done by the client.
/// </summary>
internal static class Idempotency
{
    /// <summary>The option of commands that create something.</summary>
    public static Option<bool> IfNotExists { get; } = new("--if-not-exists")
    {
        Description = "Succeed without a change if it exists already, and matches the other options",
    };

    /// <summary>The option of commands that remove something.</summary>
    public static Option<bool> IfExists { get; } = new("--if-exists")
    {
        Description = "Succeed without a change if it does not exist",
    };

    /// <summary>Sets what a verb does that changes the cluster.</summary>
    /// <param name="body">Its body; returns the exit code.</param>
    public static Command Changes(this Command command, Func<AdminSession, Task<int>> body) =>
        command.BeginsWork().Runs(body);

    /// <summary>Prints a result; as JSON, with the key 'changed' unless that is null.</summary>
    public static int Answer<T>(
        this Output output, bool? isChanged, T answer, JsonTypeInfo<T> type, Action<T, Output> show)
    {
        if (!output.IsJson || isChanged is null)
        {
            return output.Answer(answer, type, show);
        }

        JsonNode json = JsonSerializer.SerializeToNode(answer, type)!;
        json["changed"] = isChanged;
        output.Text(json.ToJsonString(type.Options));
        return (int)ExitCode.Success;
    }

    /// <summary>Prints a reply of the daemon; as JSON, with the key 'changed'.</summary>
    public static int Answer<T>(
        this AdminSession session, bool? isChanged, T answer, JsonTypeInfo<T> type,
        Action<T, Output> show) => session.Output.Answer(isChanged, answer, AdminJson.ToShow(type), show);

    /// <summary>Prints the result of a command that has nothing to show but a name.</summary>
    public static int Answer(this AdminSession session, bool isChanged, string name, string text) =>
        session.Output.Answer(
            isChanged, new NameReport(name), ReportJson.Default.NameReport, (_, output) => output.Say(text));

    /// <summary>
    /// Looks at something before it is changed; null unless 'changed' is going to be printed.
    /// </summary>
    public static Task<T?> BeforeAsync<T>(this AdminSession session, Func<Task<T>> look) where T : class =>
        session.Output.IsJson ? FindAsync(look) : Task.FromResult<T?>(null);

    /// <summary>Looks at something; null if that fails, because the request itself gives the error.</summary>
    public static async Task<T?> FindAsync<T>(Func<Task<T>> look) where T : class
    {
        try
        {
            return await look();
        }
        catch (CommandException)
        {
            return null;
        }
    }

    /// <summary>Removes something; false if it did not exist and --if-exists was given.</summary>
    /// <param name="remove">Sends the request.</param>
    /// <param name="exists">Looks for it.</param>
    public static async Task<bool> RemoveAsync(
        this AdminSession session, Func<Task> remove, Func<Task<bool>> exists)
    {
        try
        {
            await remove();
            return true;
        }
        catch (CommandException missing) when (missing.Code == ExitCode.NotFound && session.Value(IfExists))
        {
            // Something else may be what is missing: a node of no cluster gives the same code.
            if (await exists())
            {
                throw;
            }

            return false;
        }
    }

    /// <summary>Refuses something that exists, but not as it is wanted.</summary>
    /// <param name="what">Its kind and name.</param>
    /// <param name="differences">How it differs; empty if it does not.</param>
    /// <param name="remedy">What the operator can do.</param>
    public static void RequireSame(string what, IEnumerable<Difference> differences, string remedy)
    {
        if (string.Join("; ", differences) is { Length: > 0 } text)
        {
            throw new CommandException(ExitCode.Busy, $"{what} exists, but differs: {text}", $"{remedy}");
        }
    }
}

/// <summary>The JSON of a command that has nothing to show but a name.</summary>
internal sealed record NameReport(string Name);

/// <summary>A property whose value is not the wanted one.</summary>
/// <param name="Key">The option that sets it, without dashes.</param>
internal sealed record Difference(string Key, string Now, string Wanted)
{
    /// <summary>The words that follow the verb "change" in a plan.</summary>
    public string Change => $"{Key} from {Now} to {Wanted}";

    /// <summary>
    /// Those of some properties that differ; one that is wanted as null may have any value.
    /// </summary>
    public static IEnumerable<Difference> Among(params (string Key, string? Now, string? Wanted)[] all) =>
        from one in all
        where one.Wanted is not null && one.Wanted != (one.Now ?? "")
        select new Difference(one.Key, Shown(one.Now), Shown(one.Wanted));

    public override string ToString() => $"{Key} is {Now}, not {Wanted}";

    private static string Shown(string? value) => string.IsNullOrEmpty(value) ? "none" : value;
}
