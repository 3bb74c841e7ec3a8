using System.Text.Json;
using System.Text.Json.Nodes;
using Ublk.Common;
using Ublk.Frontend.Ublk;
using Ublk.Local;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Cli.Local;

/// <summary>--if-not-exists for the commands that start a local device in the background.</summary>
internal sealed class LocalIdempotency(IUblkDriver driver, RunDirectory run, TimeProvider time)
{
    // A little more than a background start may take.
    private static readonly TimeSpan s_turnLimit = TimeSpan.FromSeconds(100);

    /// <summary>Starts devices unless they are served already. Concurrent runs take turns.</summary>
    /// <param name="mayTakeOver">Whether --take-over was given.</param>
    /// <param name="start">Starts all of them, and prints them.</param>
    public async Task<int> StartOnceAsync(
        Output output, IReadOnlyList<LocalOptions> wanted, bool mayTakeOver, Func<Task<int>> start)
    {
        run.Create();
        using FileStream turn = await Polling.TryAsync(
            () => File.Open(run.StartLockPath, FileMode.OpenOrCreate, FileAccess.Write, FileShare.None),
            failure => failure is IOException { HResult: Errno.EAGAIN }, s_turnLimit, time);
        var operations = new LocalOperations(driver, run, time);
        List<int> orphans = operations.Orphans();
        LocalDeviceState[] known = [.. run.ReadAll().Where(state =>
            driver.GetInfo(state.DeviceId, out _) == 0 &&
                !(mayTakeOver && orphans.Contains(state.DeviceId)))];
        int[] served = Served(wanted, known, orphans);
        if (served.Length == 0)
        {
            return await start();
        }

        output.Attached(
            [.. served.Select(id => operations.Show(id) with { Changed = false })], "it is attached already");
        return (int)ExitCode.Success;
    }

    /// <summary>The devices that serve all that is wanted; empty if none of it is served.</summary>
    /// <param name="orphans">The numbers of those that wait for a server.</param>
    /// <exception cref="CommandException">
    /// Something is served otherwise, or only a part is served.
    /// </exception>
    public static int[] Served(
        IReadOnlyList<LocalOptions> wanted, IReadOnlyList<LocalDeviceState> known, IReadOnlyList<int> orphans)
    {
        var served = new List<int>();
        foreach (LocalOptions one in wanted)
        {
            if (one.DeviceId < 0 && !ImagesOf(one).Any())
            {
                throw new CommandException(ExitCode.Usage,
                    $"a memory or null target has no name, so {Idempotency.IfNotExists.Name} needs --id");
            }

            LocalDeviceState? found = known.FirstOrDefault(state => state.DeviceId == one.DeviceId ||
                ImagesOf(state.Options).Intersect(ImagesOf(one), StringComparer.Ordinal).Any());
            if (found is null)
            {
                continue;
            }

            int id = found.DeviceId;
            Idempotency.RequireSame(
                $"device {id}", Differences(found.Options, one), $"detach it first: qublk local detach {id}");
            served.Add(!orphans.Contains(id) ? id : throw new CommandException(
                ExitCode.Busy, $"device {id} exists, but waits for a server", "add --take-over"));
        }

        return served.Count == 0 || served.Count == wanted.Count ? [.. served] : throw new CommandException(
            ExitCode.Busy,
            $"only some of the images are attached, as device {string.Join(", ", served)}",
            "attach the others with a command of their own");
    }

    private static IEnumerable<string> ImagesOf(LocalOptions options) =>
        options.Images.Append(options.Image).Where(image => image.Length > 0);

    // The state file holds what the kernel or the image has chosen where the options leave a choice.
    private static IEnumerable<Difference> Differences(LocalOptions now, LocalOptions wanted)
    {
        JsonObject found = Json(now), asked = Json(wanted with
        {
            DeviceId = wanted.DeviceId < 0 ? now.DeviceId : wanted.DeviceId,
            SizeBytes = wanted.SizeBytes == 0 ? now.SizeBytes : wanted.SizeBytes,
            Nbd = wanted.Nbd is { Address.Port: 0 } any && now.Nbd is { } bound
                ? any with { Address = any.Address with { Port = bound.Address.Port } } : wanted.Nbd,
        });
        return asked.SelectMany(pair => Difference.Among(
            (pair.Key, found[pair.Key]?.ToJsonString(), pair.Value?.ToJsonString() ?? "")));

        static JsonObject Json(LocalOptions options) => JsonSerializer.SerializeToNode(
            options with { Images = [.. options.Images.Order(StringComparer.Ordinal)] },
            LocalJson.Default.LocalOptions)!.AsObject();
    }
}
