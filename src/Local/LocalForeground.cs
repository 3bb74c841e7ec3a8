using System.Runtime.InteropServices;
using System.Text.Json;
using Ublk.Common;
using Ublk.Frontend.Ublk;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Local;

/// <summary>One device to bring up.</summary>
/// <param name="RecoverId">Device to take over; null makes a new one.</param>
/// <param name="Waits">Whether to wait for missing images.</param>
internal readonly record struct LocalDeviceRequest(LocalOptions Options, int? RecoverId, bool Waits = false);

/// <summary>
/// Runs a serving process: it starts its devices, prints them, serves until a signal or until the last device
/// is removed, and exits without losing data. A signal never removes a device that is in use: the device is
/// left waiting for its next server.
/// </summary>
internal sealed class LocalForeground(
    Output output, IUblkDriver driver, RunDirectory run, TimeProvider time)
{
    /// <summary>Set by a parent that waits for the report (see <see cref="LocalBackground"/>).</summary>
    public const string ReportVariable = "QUBLK_START_REPORT";

    // Disks can appear late after boot, or be reconnected.
    private static readonly TimeSpan s_imagesPause = TimeSpan.FromMilliseconds(500);

    private readonly TaskCompletionSource<Exception> _fault =
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Starts all devices or none, serves them, and returns the exit code.</summary>
    /// <param name="orders">The devices; they share the loops.</param>
    public async Task<int> RunAsync(IReadOnlyList<LocalDeviceRequest> orders)
    {
        using var signals = new SignalInbox(PosixSignal.SIGINT, PosixSignal.SIGTERM, PosixSignal.SIGHUP);
        PrepareProcess();
        using var report = new ServiceReport(new ServiceNotifier(),
            $"recovers: opens {string.Join(", ", orders.Select(order => order.Options.Subject))}", time);
        LocalServer server = await LocalServer.StartAsync(
            driver, run, orders[0].Options, time, exception => _fault.TrySetResult(exception));
        Task<PosixSignal> signal = signals.NextAsync();
        if (!await BringUpAsync(server, orders, report, signal))
        {
            await server.DisposeAsync();
            return (int)ExitCode.Success;
        }

        if (server.PoolLockResult < 0)
        {
            Output.Note("qublk: payload memory is not locked " +
                $"({Errno.Describe(server.PoolLockResult)}); under memory pressure I/O may stall");
        }

        Announce(server);
        string serves = $"serves {Names(server)}";
        report.Serve(() => serves);
        return await ServeAsync(server, signals, signal, report);
    }

    // False if a signal arrived while waiting for images.
    private async Task<bool> BringUpAsync(
        LocalServer server, IReadOnlyList<LocalDeviceRequest> orders, ServiceReport report, Task signal)
    {
        try
        {
            foreach (LocalDeviceRequest order in orders)
            {
                while (!await TryAddAsync(server, order, report))
                {
                    await signal.WaitAtMostAsync(s_imagesPause, time);
                    if (signal.IsCompleted)
                    {
                        return false;
                    }
                }
            }

            return true;
        }
        catch
        {
            // Remove new devices; those that were taken over stay for the next attempt.
            foreach (LocalDevice local in server.Devices.ToArray())
            {
                bool isNew = orders.Any(order => order.RecoverId is null);
                if (isNew && await TryStopAsync(server, local))
                {
                    continue;
                }

                await local.Device.QuiesceAsync();
            }

            if (server.Devices.Count == 0)
            {
                await server.DisposeAsync();
            }

            throw;
        }
    }

    private static async Task<bool> TryAddAsync(
        LocalServer server, LocalDeviceRequest order, ServiceReport report)
    {
        try
        {
            await server.AddAsync(order.Options, order.RecoverId);
            return true;
        }
        catch (Exception missing) when (order.Waits && ExitCodes.Of(missing) == ExitCode.NotFound)
        {
            report.Recover($"waits for images: {missing.Message}");
            return false;
        }
    }

    private async Task<int> ServeAsync(
        LocalServer server, SignalInbox signals, Task<PosixSignal> signal, ServiceReport report)
    {
        bool wasInterrupted = false;
        while (server.Devices.Count > 0)
        {
            var ends = new List<Task> { signal, _fault.Task };
            ends.AddRange(server.Devices.Select(local => local.Device.Ended));
            await Task.WhenAny(ends);
            if (_fault.Task.IsCompleted)
            {
                Exception cause = await _fault.Task;
                return output.Fail(ExitCode.Failure,
                    $"serving failed: {cause.Message}; take the devices over with 'qublk local recover'");
            }

            if (await ReapEndedAsync(server) is { } failure)
            {
                return failure;
            }

            if (!signal.IsCompleted)
            {
                continue;
            }

            bool isInterrupt = await signal == PosixSignal.SIGINT;
            signal = signals.NextAsync();
            report.End($"drains: finishes the requests in flight on {Names(server)}");
            if (await TryStopAllAsync(server))
            {
                break;
            }

            if (!isInterrupt || wasInterrupted)
            {
                return await LeaveAsync(server);
            }

            wasInterrupted = true;
            Output.Note($"qublk: {Names(server)} in use, still served; unmount first, or press " +
                "Ctrl-C again to leave it waiting for the next server");
        }

        await server.DisposeAsync();
        return (int)ExitCode.Success;
    }

    // Cleans up devices that another process stopped or the driver aborted.
    private async Task<int?> ReapEndedAsync(LocalServer server)
    {
        foreach (LocalDevice local in server.Devices.Where(l => l.Device.Ended.IsCompleted).ToArray())
        {
            UblkDevice device = local.Device;
            if (await device.Ended == UblkEnd.Faulted)
            {
                return output.Fail(ExitCode.Failure,
                    $"{device.Path}: {device.Fault}; take it over with 'qublk local recover {device.Id}'");
            }

            await device.RemoveAsync();
            await server.ForgetAsync(local);
            output.Say($"{device.Path} was detached");
        }

        return null;
    }

    private async Task<bool> TryStopAllAsync(LocalServer server)
    {
        bool all = true;
        foreach (LocalDevice local in server.Devices.ToArray())
        {
            bool isStopped = await TryStopAsync(server, local);
            all &= isStopped;
            if (isStopped)
            {
                output.Say($"{local.Device.Path} detached");
            }
        }

        return all;
    }

    private static async Task<bool> TryStopAsync(LocalServer server, LocalDevice local)
    {
        try
        {
            await local.Device.StopAsync(force: false);
        }
        catch (UblkException exception) when (exception.Error == UblkError.Busy)
        {
            return false;
        }

        await server.ForgetAsync(local);
        return true;
    }

    // The process ends with its ring open: closing it is what tells the driver that the server is gone.
    private static async Task<int> LeaveAsync(LocalServer server)
    {
        await server.StopNbdAsync();
        bool isQuiet = true;
        foreach (LocalDevice local in server.Devices)
        {
            isQuiet &= await local.Device.QuiesceAsync();
        }

        Output.Note($"qublk: {Names(server)} waits for the next server" +
            (isQuiet ? "" : ", which will receive the unfinished requests again") +
            "; take over with 'qublk local recover'");
        return (int)ExitCode.Success;
    }

    private static string Names(LocalServer server) =>
        string.Join(", ", server.Devices.Select(local => local.Device.Path));

    private void Announce(LocalServer server)
    {
        var operations = new LocalOperations(driver, run, time);
        List<DeviceReport> reports =
            [.. server.Devices.Select(local => operations.Show(local.Device.Id))];
        if (Environment.GetEnvironmentVariable(ReportVariable) is { } path)
        {
            WholeFile.Write(
                path, JsonSerializer.Serialize(reports, LocalReportJson.Default.ListDeviceReport));
            return;
        }

        output.Attached(reports, "Ctrl-C detaches");
    }

    private static void PrepareProcess()
    {
        if (!ServingProcess.Protect())
        {
            Output.Note("qublk: this process is not fully protected from memory pressure " +
                "(see 'qublk doctor'); run as root without limits on locked memory");
        }

        if (Environment.GetEnvironmentVariable(ReportVariable) is not null)
        {
            ProcessSetup.LeaveTerminal();
        }
    }
}
