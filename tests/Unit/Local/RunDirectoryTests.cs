using Ublk.Node.Local;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Local;

/// <summary>A command and a server that ends use the run directory at once.</summary>
public sealed class RunDirectoryTests
{
    // A link to nothing is there for who looks and gone for who reads, like a file removed in between.
    [Fact]
    public void AStateThatGoesWhileItIsReadIsNone()
    {
        using var temp = new TempDirectory();
        var run = new RunDirectory(temp.Root);
        run.Create();
        string state = Path.Combine(temp.Root, "local", "0.json");
        _ = File.CreateSymbolicLink(state, "gone");
        Assert.True(File.Exists(state));
        Assert.Empty(run.ReadAll());
        run.Remove(0);
        Assert.False(File.Exists(state));
    }
}
