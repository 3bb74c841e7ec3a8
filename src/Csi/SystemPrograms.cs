using System.ComponentModel;
using System.Text;
using System.Text.RegularExpressions;
using Grpc.Core;
using Ublk.Common;

namespace Ublk.Csi;

/// <summary>Runs the programs that format, mount and encrypt. None is ever interrupted.</summary>
internal sealed class SystemPrograms(TimeProvider time)
{
    private const int KeptLength = 2000;

    /// <param name="input">Its standard input; for keys, which a command line would show to all.</param>
    /// <param name="secrets">Options that it may repeat in its complaint, and that no log may have.</param>
    public Task RunAsync(string[] command, string input = "", IEnumerable<string>? secrets = null) =>
        OutputOfAsync(command, input, secrets);

    /// <summary>Like <see cref="RunAsync"/>, and returns the end of what it has printed.</summary>
    public async Task<string> OutputOfAsync(
        string[] command, string input = "", IEnumerable<string>? secrets = null)
    {
        ChildResult result = await TryAsync(command, input);
        if (result.ExitCode != 0)
        {
            throw CsiErrors.Fail(StatusCode.Internal,
                $"{command[0]} has failed: {Without(secrets ?? [], string.Join(' ', result.LastLines(3)))}");
        }

        return result.Output;
    }

    /// <summary>Leaves it to the caller to judge the exit code.</summary>
    public async Task<ChildResult> TryAsync(string[] command, string input = "")
    {
        try
        {
            // In a container, device-mapper would wait for ever for the host's udev.
            return await ChildProcess.Piped(command[0], command[1..])
                .WithEnvironment(("DM_DISABLE_UDEV", "1"))
                .RunAsync(Encoding.UTF8.GetBytes(input), KeptLength, Timeout.InfiniteTimeSpan, time, default);
        }
        catch (Win32Exception failure)
        {
            throw CsiErrors.Fail(StatusCode.FailedPrecondition,
                $"{command[0]} cannot be started: {ChildProcess.ReasonOf(failure)}; use the image of the " +
                "chart");
        }
    }

    private static string Without(IEnumerable<string> options, string text) => options
        .SelectMany(option => option.Split([',', '=', '"'], StringSplitOptions.RemoveEmptyEntries))
        .Aggregate(text, (rest, word) => Regex.Replace(
            rest, $@"(?<!\w){Regex.Escape(word)}(?!\w)", "***", RegexOptions.None, TimeSpan.FromSeconds(1)));
}
