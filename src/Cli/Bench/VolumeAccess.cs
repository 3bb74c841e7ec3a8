using System.Net.Sockets;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Frontend.Ublk;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Cli.Bench;

/// <summary>
/// A benchmark's use of a volume that is attached to this node: by its device if it has one, else by NBD.
/// </summary>
internal sealed class VolumeAccess(string volume, AttachmentView attachment, TimeProvider time) : IDisposable
{
    // udev opens a device for a moment after it has appeared or was written to, and an export stays
    // reserved for a moment after its client has left.
    private static readonly TimeSpan s_settleLimit = TimeSpan.FromSeconds(1);

    private FileHandle? _device;
    private Socket? _socket;

    /// <summary>The address in the URI of an export; null if there is none, or if it needs TLS.</summary>
    public static NbdAddress? AddressOf(string? uri) => uri?.Split(["://", "?socket="], 3, default) switch
    {
        ["nbd+unix", _, var path] => new NbdAddress(Uri.UnescapeDataString(path), "", 0),
        ["nbd", var rest] when NbdAddress.TryParse(rest.Split('/')[0], out NbdAddress? tcp, out _) => tcp,
        _ => null,
    };

    /// <summary>
    /// Opens the volume for writing, and keeps mounts and NBD clients out until <see cref="Dispose"/>.
    /// </summary>
    /// <returns>Who else may be using it; null if nobody is.</returns>
    public async Task<string?> ClaimAsync(AdminClient cluster, CancellationToken ended)
    {
        if (attachment.Nbd is not null)
        {
            if (AddressOf(attachment.Nbd) is not { } address)
            {
                return $"NBD clients with TLS may be using volume {volume}; detach it first";
            }

            _socket = NbdHandshake.Connect(address, volume).Socket;
            if ((await cluster.CallAsync(VolumeApi.ReserveExport.For(volume), ended)).Clients != 1)
            {
                return $"an NBD client is using volume {volume}; disconnect it first";
            }
        }

        if (attachment.Device is not { } path)
        {
            return null;
        }

        int result = FileHandle.TryOpen(
            path, FileAccess.ReadWrite, OpenOptions.Direct | OpenOptions.Exclusive, out _device);
        if (result == -Errno.EBUSY)
        {
            return $"{path} is mounted or otherwise in use; release it first";
        }

        if (result < 0)
        {
            throw new SystemCallException($"open {path}", result);
        }

        return await OtherUserAsync();
    }

    /// <summary>Who has opened the device in spite of the claim; null if nobody has.</summary>
    public async Task<string?> OtherUserAsync() => attachment.Device is { } path &&
        await Polling.AskAsync(
            () => DeviceOpeners.FindOther(path), found => found is not null, s_settleLimit, time)
            is { } user ? $"{user} has {path} open; end that use first" : null;

    /// <summary>Gives up any claim, and opens the volume for reading beside its users.</summary>
    public async Task ShareAsync()
    {
        Dispose();
        if (attachment.Device is { } path)
        {
            _device = FileHandle.Open(path, FileAccess.Read, OpenOptions.Direct);
        }
        else
        {
            _socket = await Polling.TryAsync(
                () => NbdHandshake.Connect(AddressOf(attachment.Nbd)!, volume).Socket,
                failure => failure is CommandException { Code: ExitCode.Failure }, s_settleLimit, time);
        }
    }

    /// <summary>Creates the port, after a claim or <see cref="ShareAsync"/>.</summary>
    public IBenchPort PortOn(Loop loop, RequestEnded ended) => _device is { } device
        ? new FileBenchPort(device, loop, ended) : new NbdBenchPort(_socket!, loop, ended);

    public void Dispose()
    {
        _device?.Dispose();
        _socket?.Dispose();
        (_device, _socket) = (null, null);
    }
}
