namespace Ublk.Tests.Package;

/// <summary>The packages of the current program, in "new", and of release 0.5, in "old".</summary>
public sealed class BuiltPackages : IDisposable
{
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("qublk-packages-");
    private Task? _built;

    /// <summary>Builds them at the first call, and returns their directory.</summary>
    public async Task<string> PathAsync()
    {
        await (_built ??= Script.RunAsync("tests/Package/build.sh", _directory.FullName));
        return _directory.FullName;
    }

    /// <inheritdoc/>
    public void Dispose() => _directory.Delete(recursive: true);
}
