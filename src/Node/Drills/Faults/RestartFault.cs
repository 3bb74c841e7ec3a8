using Ublk.Common;
using Ublk.Node.Admin;

namespace Ublk.Node.Drills.Faults;

/// <summary>Has systemd restart the unit that runs a daemon.</summary>
internal sealed class RestartFault(HostProcess daemon, string run) : IFault
{
    public string UndoByHand => "systemctl start qublk";

    /// <summary>Why the daemon cannot be restarted; null if it can.</summary>
    public static async Task<string?> ProblemOfAsync(HostProcess daemon) =>
        await UnitOfAsync(daemon) is null
            ? "systemd does not run its daemon; start it as qublk.service" : null;

    public async Task BeginAsync() => await HostProgram.RunAsync("systemctl",
    [
        "restart", "--no-block", await UnitOfAsync(daemon) ??
            throw new CommandException(ExitCode.NotFound, "the daemon's unit has changed"),
    ]);

    public async Task<string?> ProveAsync() =>
        !daemon.Runs() && await HostProcess.ListeningAtAsync(AdminSocket.In(run)) is { } next
            ? $"process {next.Id} has replaced process {daemon.Id}, without a reboot" : null;

    public Task EndAsync() => Task.CompletedTask;

    public async Task<string?> ConfirmEndAsync() =>
        await HostProcess.ListeningAtAsync(AdminSocket.In(run)) is { } now
            ? $"the daemon listens as process {now.Id}" : null;

    // A daemon that was started by hand may be in some other service's control group.
    private static async Task<string?> UnitOfAsync(HostProcess daemon)
    {
        try
        {
            string? unit = (await File.ReadAllLinesAsync($"/proc/{daemon.Id}/cgroup"))
                .Select(Path.GetFileName).FirstOrDefault(name => Path.GetExtension(name) == ".service");
            return unit is not null && (await HostProgram.RunAsync(
                "systemctl", ["show", "--property=MainPID", "--value", unit]))
                .Trim() == $"{daemon.Id}" ? unit : null;
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            return null;
        }
    }
}
