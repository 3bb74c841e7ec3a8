using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Package;

/// <summary>Each script in host/ and root/ is a test; its first comment says what it shows.</summary>
public sealed class PackageTests(BuiltPackages packages) : IClassFixture<BuiltPackages>
{
    public static TheoryData<string> Scripts(string folder) =>
    [
        .. Directory.EnumerateFiles(Path.Combine(Checkout.Root, "tests/Package", folder), "*.sh")
            .Select(file => Path.GetFileNameWithoutExtension(file)).Order(StringComparer.Ordinal),
    ];

    [Theory]
    [MemberData(nameof(Scripts), "host")]
    public async Task OnThisHost(string name) =>
        await Script.RunAsync($"tests/Package/host/{name}.sh", await packages.PathAsync());

    // It builds a whole release, and compiles the program once more for that, so it has a step of its own.
    [Fact]
    public async Task ForArm64() => await Script.RunAsync("tests/Package/arm64.sh");

    [Theory]
    [MemberData(nameof(Scripts), "root")]
    public async Task InACleanRootDirectory(string name) =>
        await Script.RunAsync("tests/Package/clean-root", await packages.PathAsync(), name);
}
