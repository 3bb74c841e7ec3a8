using System.ComponentModel;
using System.Text;
using Ublk.Common;

namespace Ublk.Node.Drills.Faults;

/// <summary>Runs a program of the host for the agent.</summary>
internal static class HostProgram
{
    private static readonly TimeSpan s_limit = TimeSpan.FromSeconds(40);

    /// <summary>Runs a program to its end, and returns its output.</summary>
    /// <exception cref="CommandException">It is missing, failed, or took too long.</exception>
    public static async Task<string> RunAsync(string program, string[] arguments, string input = "")
    {
        try
        {
            (int? code, string output, string error) = await ChildProcess.Piped(program, arguments).RunAsync(
                Encoding.UTF8.GetBytes(input), ChildProcess.AllOutput, s_limit, TimeProvider.System,
                CancellationToken.None);
            return code == 0 ? output : throw new CommandException(ExitCode.Failure, code is null
                ? $"{program} was killed after {s_limit.TotalSeconds} s"
                : $"{program} ended with exit code {code}: {error.Split('\n')[0]}");
        }
        catch (Win32Exception)
        {
            throw new CommandException(ExitCode.NotFound, $"its agent cannot run {program}", "install it");
        }
    }
}
