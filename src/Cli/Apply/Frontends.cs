using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata.Nvme;

namespace Ublk.Cli.Apply;

/// <summary>Compares the frontends that a volume has with those of a request.</summary>
internal static class Frontends
{
    private const string SocketKey = "?socket=";

    /// <summary>False while its node starts it or is silent, and while it only serves a job.</summary>
    public static bool HasFrontends(this AttachmentView attachment) =>
        (attachment.Device ?? attachment.Nbd ?? attachment.VhostUser ?? attachment.Nvme?.Host) is not null;

    public static bool HasTls(this AttachmentView attachment) =>
        attachment.Nbd?.StartsWith("nbds", StringComparison.Ordinal) == true;

    /// <summary>Whether a job has attached a detached volume for itself.</summary>
    public static bool IsOfJob(this AttachmentView now) => now.Requested?.HasFrontends() == false;

    /// <summary>The request that attaches a volume as it is now.</summary>
    public static AttachRequest RequestOf(AttachmentView now) => (now.Requested ?? new AttachRequest()) with
    {
        Node = now.Node, NvmeSecret = now.Nvme is { SecretFingerprint: null } ? "" : null,
    };

    /// <summary>Whether a volume has the frontends of a request.</summary>
    /// <param name="nodeAddress">HOST:PORT of the node that it is attached to.</param>
    public static bool AreAs(string volume, AttachmentView now, AttachRequest wanted, string nodeAddress) =>
        (now.Device is not null) == wanted.Ublk && now.HasTls() == (wanted.TlsCert is not null) &&
        now.Requested?.IsReadOnly == wanted.IsReadOnly && now.Requested?.VhostUser == wanted.VhostUser &&
        IsNbdAs(volume, now, wanted, nodeAddress) && IsNvmeAs(now.Nvme, wanted) &&
        AdmitsSameClients(RequestOf(now), wanted);

    /// <summary>Why a new export would be refused for its lack of a secret; null if it may not be.</summary>
    /// <param name="found">Null for a volume that does not exist yet.</param>
    public static string? RiskFor(this AttachRequest wanted, string volume, VolumeView? found)
    {
        // Only the daemon knows whether a volume without an export remembers a secret.
        bool hasNone = found is null || (found.Attachment?.Nvme is { } export &&
            (export.Host != wanted.Nvme || export.SecretFingerprint is null));
        return hasNone && wanted is { Nvme: not null, NvmeSecret: null }
            ? $"{RequestRules.RiskOfNvme(volume)}; set {VolumeKeys.NvmeSecret} to a file, or to none" : null;
    }

    // The URI of an export shows neither its TLS files, nor whether it listens on all addresses.
    private static bool AdmitsSameClients(AttachRequest now, AttachRequest wanted) =>
        now.Nbd is null || wanted.Nbd is null ||
        ((now.TlsCert, now.TlsKey, now.TlsCa) == (wanted.TlsCert, wanted.TlsKey, wanted.TlsCa) &&
            HostPort.IsWildcard(Parsed(now.Nbd).Host) == HostPort.IsWildcard(Parsed(wanted.Nbd).Host));

    private static bool IsNvmeAs(NvmeView? now, AttachRequest wanted) => now?.Host == wanted.Nvme &&
        (wanted.NvmeSecret is not { } secret ||
            now!.SecretFingerprint == NvmeSecret.FingerprintOf(NvmeSecret.KeyOf(secret, now.Host)));

    private static bool IsNbdAs(string volume, AttachmentView now, AttachRequest wanted, string nodeAddress)
    {
        if (now.Nbd is null || wanted.Nbd is null)
        {
            return now.Nbd == wanted.Nbd;
        }

        if (wanted.Nbd.Length == 0)
        {
            return IsUsual(volume, AddressOf(now.Nbd));
        }

        return IsAt(Parsed(AddressOf(now.Nbd)), Parsed(wanted.Nbd), Parsed(nodeAddress).Host);
    }

    /// <summary>The frontends in words.</summary>
    public static string Describe(AttachRequest request) => string.Join(" and ", new[]
    {
        request.Ublk ? "a block device" : null,
        request.Nvme is { } host ? $"NVMe host {host}" : null,
        request.VhostUser switch { null => null, "" => "vhost-user", var path => $"vhost-user at {path}" },
        request.Nbd is null ? null : (request.TlsCert is null ? "NBD" : "NBD with TLS") +
            (request.Nbd.Length == 0 ? "" : $" at {request.Nbd}"),
    }.OfType<string>()) + (request.IsReadOnly == true ? ", read-only" : "");

    // The reverse of NbdAddress.UriOf.
    private static string AddressOf(string uri) =>
        uri.IndexOf(SocketKey, StringComparison.Ordinal) is >= 0 and int at
            ? Uri.UnescapeDataString(uri[(at + SocketKey.Length)..]) : uri.Split('/')[2];

    // The run directory of another node is not known.
    private static bool IsUsual(string volume, string address) =>
        address.EndsWith($"/volumes/{volume}.nbd", StringComparison.Ordinal);

    private static NbdAddress Parsed(string text) =>
        NbdAddress.TryParse(text, out NbdAddress? address, out _) ? address! : new NbdAddress(text, "", 0);

    // An export on all addresses is shown with that of its node, or with the host's name if the node's
    // address is of IPv6 and the export is not (NbdAddress.OnNode).
    private static bool IsAt(NbdAddress now, NbdAddress wanted, string nodeHost)
    {
        bool isEverywhere = HostPort.IsWildcard(wanted.Host);
        bool isShownByName = nodeHost.Contains(':') && !wanted.Host.Contains(':');
        return now.SocketPath == wanted.SocketPath && (wanted.Port == 0 || wanted.Port == now.Port) &&
            (now.Host == wanted.Host || (isEverywhere && (now.Host == nodeHost || isShownByName)));
    }
}
