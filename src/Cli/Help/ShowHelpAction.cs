using System.CommandLine;
using System.CommandLine.Invocation;
using Ublk.Common;

namespace Ublk.Cli.Help;

/// <summary>What --help does.</summary>
internal sealed class ShowHelpAction : SynchronousCommandLineAction
{
    private const int DefaultColumns = 80, MinColumns = 40, MaxColumns = 120;

    public override bool ClearsParseErrors => true;

    public override int Invoke(ParseResult parseResult)
    {
        TextWriter output = parseResult.InvocationConfiguration.Output;
        output.Write(HelpPage.Of(parseResult.CommandResult.Command, ColumnsOf(output)));
        return (int)ExitCode.Success;
    }

    private static int ColumnsOf(TextWriter output)
    {
        bool isTerminal = output == Console.Out && !Console.IsOutputRedirected;
        return isTerminal && Console.WindowWidth is > 0 and int columns
            ? Math.Clamp(columns, MinColumns, MaxColumns)
            : DefaultColumns;
    }
}
