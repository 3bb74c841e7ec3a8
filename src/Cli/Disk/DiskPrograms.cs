using System.ComponentModel;
using Ublk.Common;
using Ublk.Node.Disks;

namespace Ublk.Cli.Disk;

/// <summary>A format that the system has recognised on a device or in a file.</summary>
internal sealed record DiskSignature(string Type, string Uuid, string Label)
{
    /// <summary>The label of the filesystems and LUKS headers that 'disk add' makes.</summary>
    public const string OwnLabel = BackingFile.Label;

    /// <summary>The label of a LUKS header until its filesystem is made.</summary>
    public const string UnfinishedLabel = "qublk-unfinished";

    public bool IsEncrypted => Type == "crypto_LUKS";

    public bool IsOwn => (IsEncrypted || Type == "xfs") && Label is OwnLabel or UnfinishedLabel;
}

/// <summary>Runs the system's programs for disks, each to its end.</summary>
internal sealed class DiskPrograms(TimeProvider time)
{
    /// <summary>Returns the program's output.</summary>
    /// <exception cref="CommandException">It has failed.</exception>
    public async Task<string> RunAsync(string program, params string[] arguments)
    {
        ChildResult result = await ResultAsync(program, arguments);
        return result.ExitCode == 0 ? result.Output.Trim() : throw new CommandException(
            ExitCode.Failure, $"{program} has failed: {result.Error.Split('\n')[0]}",
            "remove the cause, and repeat the command");
    }

    /// <summary>Returns whether the program has succeeded.</summary>
    public async Task<bool> TryAsync(string program, params string[] arguments) =>
        (await ResultAsync(program, arguments)).ExitCode == 0;

    /// <summary>The loop devices above a file or device.</summary>
    public async Task<string[]> LoopsOfAsync(string path) =>
        (await RunAsync("losetup", "--noheadings", "--output", "NAME", "--associated", path))
        .Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);

    public async Task<string[]> MountsOfAsync(string device) =>
        [.. (await ResultAsync("findmnt", ["-ln", "-o", "TARGET", "-S", device])).LastLines(int.MaxValue)];

    public async Task<DiskSignature[]> SignaturesOfAsync(string path) =>
    [
        .. (await RunAsync("wipefs", "--no-act", "--parsable", "--output", "TYPE,UUID,LABEL", path))
            .Split('\n').Select(line => line.Split(',', 3)).Where(fields => fields.Length == 3)
            .Select(fields => new DiskSignature(fields[0], fields[1], fields[2])).Distinct(),
    ];

    /// <summary>Without -f, mkfs.xfs opens a device exclusively, and looks for signatures again.</summary>
    public Task MakeXfsAsync(string path, params string[] options) =>
        RunAsync("mkfs.xfs", ["-q", "-m", "reflink=1", "-L", DiskSignature.OwnLabel, .. options, path]);

    public async Task<ChildResult> ResultAsync(string program, string[] arguments)
    {
        try
        {
            return await ChildProcess.Piped(program, arguments).RunAsync(
                default, ChildProcess.AllOutput, Timeout.InfiniteTimeSpan, time, CancellationToken.None);
        }
        catch (Win32Exception failure)
        {
            string packages = program == "cryptsetup" ? "cryptsetup" : "xfsprogs and util-linux";
            throw new CommandException(ExitCode.Failure,
                $"{program} cannot be started: {ChildProcess.ReasonOf(failure)}",
                $"run the command as root, with {packages} installed");
        }
    }
}
