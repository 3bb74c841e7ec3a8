using Ublk.Common;

namespace Ublk.Node.Hosting;

/// <summary>
/// Gives the host of a container the package's rules, which keep udev from activating a guest's volume group
/// or array. udev notices a new file by itself.
/// </summary>
internal static class UdevRules
{
    private const string Folder = "/run/udev/rules.d", Name = "60-qublk.rules";

    /// <summary>Does nothing unless the container has the host's folder mounted.</summary>
    public static void Install()
    {
        if (!ContainerLayer.IsPresent || !Directory.Exists(Folder))
        {
            return;
        }

        try
        {
            using var rules = new StreamReader(typeof(UdevRules).Assembly.GetManifestResourceStream(Name)!);
            WholeFile.Write(Path.Combine(Folder, Name), rules.ReadToEnd());
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // Devices wait for this daemon.
            Output.Note($"qublk: the host may activate a guest's volume groups: {failure.Message}");
        }
    }
}
