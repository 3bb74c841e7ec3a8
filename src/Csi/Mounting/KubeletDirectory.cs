using Grpc.Core;
using Ublk.Common;

namespace Ublk.Csi.Mounting;

/// <summary>
/// Checks that the plugin sees the kubelet's files. Otherwise a mount would stay in the plugin's container,
/// and the pod would write to a plain directory of its host.
/// </summary>
/// <param name="root">The value of --kubelet; null if it is not given.</param>
internal sealed class KubeletDirectory(string? root)
{
    private const string Advice = "set the chart's value kubeletDir (the option --kubelet) to";

    public const string GeneralAdvice =
        $"{Advice} the kubelet's --root-dir, which 'pgrep -a kubelet' shows on the host";

    /// <summary>Refuses a directory that no kubelet has ever used.</summary>
    public void RequireKubelet()
    {
        if (root is not null && !Directory.Exists($"{root}/pods"))
        {
            throw new CommandException(ExitCode.NotFound,
                $"{root} is not the kubelet's directory, because {root}/pods is missing", GeneralAdvice);
        }
    }

    /// <summary>Refuses a path at which the caller would not see a mount.</summary>
    public void RequireShared(string path, string node)
    {
        path = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));
        if (root is not null && !path.StartsWith($"{root}/", StringComparison.Ordinal) &&
            !Mount.Resolved(path).StartsWith(Mount.Resolved($"{root}/") + '/', StringComparison.Ordinal))
        {
            throw CsiErrors.Fail(StatusCode.FailedPrecondition,
                $"the driver on node {node} cannot mount at {path}, which is outside {root}; " +
                (RootOf(path) is { } real ? $"{Advice} {real}" : GeneralAdvice));
        }

        // By the CSI specification, the caller has made it.
        if (Path.GetDirectoryName(path) is var parent && !Directory.Exists(parent))
        {
            throw CsiErrors.Fail(StatusCode.FailedPrecondition,
                $"the driver on node {node} does not see the directory {parent}, which its caller must " +
                "make; if a link leads there from the kubelet's directory, use a bind mount instead");
        }
    }

    // The kubelet's directory, as far as one of its paths for a volume shows it.
    private static string? RootOf(string path)
    {
        int end = Math.Max(
            path.LastIndexOf("/plugins/kubernetes.io/", StringComparison.Ordinal),
            path.LastIndexOf("/pods/", StringComparison.Ordinal));
        return end > 0 ? path[..end] : null;
    }
}
