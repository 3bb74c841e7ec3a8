using System.CommandLine;
using Ublk.Backups.Age;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;

namespace Ublk.Cli.Volume;

/// <summary>The options that name an NVMe host, and what commands print about one.</summary>
internal sealed class NvmeOptions
{
    public Option<string?> Host { get; } = new("--nvme")
    {
        Description = "Serve one host by NVMe/TCP, with a path to each node. The host has its NQN in " +
            "/etc/nvme/hostnqn",
        HelpName = "HOSTNQN",
    };

    public Option<string?> Secret { get; } = new("--nvme-secret")
    {
        Description = "The secret that the host must prove, from 'nvme gen-dhchap-key' (default: the one " +
            "that it last had for this volume); none admits anybody who knows the host's NQN",
        HelpName = "FILE|none",
    };

    /// <summary>The value for <see cref="AttachRequest.NvmeSecret"/>.</summary>
    /// <exception cref="CommandException">The file cannot be read, or holds no secret.</exception>
    public static string? ReadSecret(string? path)
    {
        if (path is null or "none")
        {
            return path is null ? null : "";
        }

        if (path.StartsWith($"{NvmeSecret.Prefix}:", StringComparison.Ordinal))
        {
            throw new CommandException(ExitCode.Usage, "name a file that holds the secret, not the secret");
        }

        try
        {
            if (SecretFile.ReadLines(path) is not [(_, var line)] || NvmeSecret.KeyOf(line, "") is null)
            {
                throw new CommandException(ExitCode.Usage, $"{path} must hold {NvmeSecret.Expected}");
            }

            PrivateFile.CloseToOthers(path);
            return line;
        }
        catch (IOException unreadable)
        {
            throw new CommandException(ExitCode.Usage, unreadable.Message);
        }
    }

    /// <summary>Tells the operator of a new export what to do next.</summary>
    public static void Advise(VolumeView volume, Output output)
    {
        if (volume.Attachment?.Nvme is { } export && !export.Paths.Any(path => path.IsConnected()))
        {
            output.Say($"On the host, this command makes {export.Device}:");
            output.Say($"  {export.Connect}");
        }
    }

    public static void Warn(VolumeView volume, Output output)
    {
        if (volume is { Attachment.Nvme: not null, Failover: FailoverPolicy.Manual })
        {
            output.Remark("qublk: if its node dies, the host waits for an operator; to change that: " +
                $"qublk volume set {volume.Name} --failover auto");
        }
    }

    /// <summary>For a command that is about to detach a volume by force.</summary>
    public static void WarnOfFence(VolumeView? volume, Output output)
    {
        if (volume?.Attachment?.Nvme is { } export)
        {
            output.Remark("qublk: if the requests of its NVMe host hang afterwards, " +
                $"run this there: nvme disconnect -n {export.Subsystem}");
        }
    }

    public static void Show(NvmeView export, Output output)
    {
        string secret = export.SecretFingerprint is null ? "without a secret" : "with a secret";
        output.Row("nvme host", $"{export.Host}, {secret}");
        output.Row("nvme device", export.Device);
        foreach (NvmePathView path in export.Paths)
        {
            output.Row("nvme path", $"{path.Node} at {path.Address}: {ValueWords.Of(path.State)}" +
                (path.Source is null ? "" : $", connected from {path.Source}"));
        }

        output.Row("connect", export.Connect ?? "no node serves NVMe/TCP");
        output.Row("disconnect", $"nvme disconnect -n {export.Subsystem}");
    }
}
