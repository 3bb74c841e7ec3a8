using Ublk.ControlPlane.Contracts;
using static Ublk.ControlPlane.Contracts.NvmePathState;

namespace Ublk.Tests.Unit.Explain;

internal static class NvmeScenarios
{
    private const string Host = "nqn.2014-08.com.example:host";

    public static NvmeSecretRefusal WrongSecret { get; } =
        new("192.0.2.1", "its secret is wrong", DateTimeOffset.UnixEpoch);

    public static IReadOnlyList<VolumeScenario> All { get; } =
    [
        new("nvme-connected", "healthy", With(2000, Optimized, Inaccessible, Inaccessible)),
        new("nvme-unconnected", "healthy", With(2000, Unconnected, Unconnected, Unconnected)),
        new("nvme-by-hand", "healthy", With(5000, Optimized, Unconnected, Unconnected)),
        new("nvme-two-secrets", "healthy", With(2000, Unconnected, Unconnected, Unconnected)
            .With(facts => facts with { WithOtherNvmeSecret = ["web"] })),
        new("nvme-wrong-secret", "healthy", With(2000, Unconnected, Unconnected, Unconnected)
            .View(view => view with
            {
                Attachment = view.Attachment! with
                {
                    Nvme = view.Attachment.Nvme! with { SecretRefusal = WrongSecret },
                },
            })),
        new("nvme-without-secret", "healthy", With(2000, Optimized, Inaccessible, Inaccessible)
            .View(view => view with
            {
                Attachment = view.Attachment! with
                {
                    Nvme = view.Attachment.Nvme! with { SecretFingerprint = null },
                },
            })),
        new("nvme-on-one-node", "healthy", With(2000, Optimized)),
        new("nvme-writer-unreached", "suspended", With(2000, Unconnected, Inaccessible, Inaccessible)),
        new("nvme-fenced", "suspended", With(2000, Optimized, Fenced, Inaccessible)),
        new("nvme-second-machine", "degraded", With(2000, Optimized, Inaccessible, Inaccessible)
            .View(view => view with
            {
                Attachment = view.Attachment! with
                {
                    Nvme = view.Attachment.Nvme! with { RefusedAddress = "192.0.2.2" },
                },
            })),
        new("nvme-writer-silent", "unknown", With(2000, Unknown, Unconnected, Inaccessible).Silent()),
    ];

    public static NvmeView ViewOf(long keepAliveMs, params NvmePathState[] states) => new()
    {
        Host = Host, Subsystem = "nqn.2014-08.org.nvmexpress:uuid:1", Device = "/dev/disk/by-id/nvme-uuid.1",
        SecretFingerprint = "1",
        Paths =
        [
            .. states.Zip(
                ["alpha", "beta", "gamma"],
                (state, node) => new NvmePathView(node, $"{node}:4420", state, keepAliveMs)),
        ],
    };

    private static FactsBuilder With(long keepAliveMs, params NvmePathState[] states) => FactsBuilder.Healthy
        .Record(record =>
            record with { Attachment = record.Attachment! with { IsDevice = false, Nvme = Host } })
        .View(view => view with
        {
            Attachment = view.Attachment! with { Device = null, Nvme = ViewOf(keepAliveMs, states) },
        });
}
