using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;

namespace Ublk.Cli.Capture;

/// <summary>Commands for the protocol between nodes.</summary>
internal static class WireCommands
{
    private const int OutputBytes = 64 << 10;

    private static readonly Argument<string> s_file = new("FILE")
    {
        Description = "One direction of a connection, from its first byte on; - is standard input",
    };

    /// <summary>The command group.</summary>
    public static Command Build()
    {
        var wire = new Command("wire", "Decode captured traffic between nodes");
        wire.Subcommands.Add(Decode());
        return wire;
    }

    private static Verb Decode()
    {
        var command = new Verb("decode", "Print the messages of a captured stream",
            "Each line shows a message's offset, kind, fields and payload length, and whether its checksum " +
            "matches. At an invalid or truncated message, the command stops with exit code 7.",
            examples: ["wire decode capture.bin"]);
        command.Arguments.Add(s_file);
        command.Run((parse, output) =>
        {
            string file = parse.GetValue(s_file)!;
            bool isStandardInput = file == "-";
            using Stream input = isStandardInput ? Console.OpenStandardInput() : Open(file);
            using Stream buffered = new BufferedStream(Console.OpenStandardOutput(), OutputBytes);
            string name = isStandardInput ? "standard input" : file;
            new CapturePrinter(buffered, output.IsJson).Print(input, name);
            return Task.FromResult((int)ExitCode.Success);
        });
        return command;
    }

    /// <summary>Opens a captured stream.</summary>
    /// <exception cref="CommandException">The file is missing, a directory, or not readable.</exception>
    internal static Stream Open(string file)
    {
        if (Directory.Exists(file))
        {
            throw new CommandException(
                ExitCode.BadImage, $"{file} is a directory", "name a captured stream");
        }

        try
        {
            return File.OpenRead(file);
        }
        catch (Exception error) when (error is FileNotFoundException or DirectoryNotFoundException)
        {
            throw new CommandException(ExitCode.NotFound, $"{file} does not exist");
        }
        catch (UnauthorizedAccessException)
        {
            throw new CommandException(ExitCode.NoPermission, $"this user has no permission to read {file}");
        }
    }
}
