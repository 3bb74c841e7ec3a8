using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;

namespace Ublk.Cli;

/// <summary>The command that prints a shell completion script.</summary>
internal static class CompletionCommand
{
    // The query omits the first word, because the program may have been called by any path. The program
    // returns all candidates; the shell keeps those that start with the typed text.
    private const string Bash = """
        # qublk completion for bash: source <(qublk completion bash)
        _qublk() {
            local line=${COMP_LINE#* } word=${COMP_WORDS[COMP_CWORD]}
            local point=$((COMP_POINT - ${#COMP_LINE} + ${#line}))
            local words
            words=$("${COMP_WORDS[0]}" "[suggest:$point]" "$line" 2>/dev/null)
            mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
        }
        complete -o default -F _qublk qublk
        """;

    private const string Zsh = """
        #compdef qublk
        # qublk completion for zsh: source <(qublk completion zsh)
        _qublk() {
            local line=${BUFFER#* }
            local point=$((CURSOR - ${#BUFFER} + ${#line}))
            local -a found
            found=("${(@f)$("${words[1]}" "[suggest:$point]" "$line" 2>/dev/null)}")
            compadd -a found || _files
        }
        # Loaded from a directory of completions, this file is itself the first call of the function.
        if [[ $funcstack[1] == _qublk ]]; then _qublk; else compdef _qublk qublk; fi
        """;

    private const string Fish = """
        # qublk completion for fish: qublk completion fish | source
        function __qublk_words
            set -l line (string replace -r '^\S+ ' '' -- (commandline -cp))
            command qublk "[suggest:"(string length -- "$line")"]" "$line" 2>/dev/null
        end
        complete -c qublk -a '(__qublk_words)'
        """;

    /// <summary>The command.</summary>
    public static Command Build()
    {
        var shell = new Argument<string>("SHELL") { Description = "bash, zsh or fish" };
        shell.AcceptOnlyFromAmong("bash", "zsh", "fish");
        var command = new Verb("completion", "Print a completion script for a shell",
            "The script completes commands, options and names. A comment at its top says how to load it.",
            examples: ["completion bash > /etc/bash_completion.d/qublk"])
        {
            shell,
        };
        command.Run((parse, output) =>
        {
            output.Text(parse.GetValue(shell) switch
            {
                "bash" => Bash,
                "zsh" => Zsh,
                _ => Fish,
            });
            return Task.FromResult((int)ExitCode.Success);
        });
        return command;
    }
}
