using System.Runtime.InteropServices;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Services.Host;

/// <summary>
/// The program of a service's guard unit. It stops the service when the daemon no longer renews its lease,
/// because another host may run it then. The replicas fence its writes, but not its mail or its requests.
/// </summary>
internal static class ServiceGuard
{
    /// <summary>The program's first argument. The service's name and the run directory follow.</summary>
    public const string Verb = "guard-service";

    // If the whole host has paused, the daemon gets the time to renew the lease.
    private const int Looks = 3;

    /// <summary>How long a unit gets that cannot write any more, and the time between two kills.</summary>
    public static readonly TimeSpan KillPause = TimeSpan.FromSeconds(20);

    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(500);

    public static async Task<int> RunAsync(string name, string runDirectory)
    {
        using var signals = new SignalInbox(PosixSignal.SIGINT, PosixSignal.SIGTERM);
        (Task stop, TimeProvider time) = (signals.NextAsync(), TimeProvider.System);
        (ServiceFiles files, Systemctl systemd) = (new(runDirectory, name), new(time));
        ServiceDefinition service = files.Definition;
        string target = new ServiceUnits(name, service, runDirectory).Target;
        int missed = 0;
        while (true)
        {
            await stop.WaitAtMostAsync(missed < Looks ? s_lookPause : KillPause, time);
            if (stop.IsCompleted)
            {
                return (int)ExitCode.Success;
            }

            // This unit stops after the operator's, so it still runs if one of them hangs.
            missed = ServiceFiles.LeaseIn(files.UnitLease) > TimeSpan.Zero ? 0 : missed + 1;
            if (missed == Looks)
            {
                // Without this file, nobody can start the units again.
                Output.Note($"the daemon is gone, so this host stops service {name}");
                files.EndUnitLease();
            }

            if (missed >= Looks)
            {
                await TryAsync(systemd.AskAsync(["stop", "--no-block", "--", target]));
            }

            if (missed > Looks)
            {
                await TryAsync(systemd.KillAsync([.. service.Units]));
            }
        }
    }

    private static async Task TryAsync(Task order)
    {
        if (await ExitCodes.ProblemOfAsync(order) is { } problem)
        {
            Output.Note($"qublk: this host {problem}");
        }
    }
}
