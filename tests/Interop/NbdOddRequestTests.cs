using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Interop;

/// <summary>Requests of any offset and of any length up to 64 MiB, from libnbd.</summary>
public sealed class NbdOddRequestTests
{
    [Theory]
    [InlineData(512, true)]
    [InlineData(4096, false)]
    public async Task AClientWithoutABlockSizeAddressesBytes(int blockBytes, bool hasTls)
    {
        using var files = new Certificates();
        await using Export export =
            await Export.StartAsync(80 << 20, blockBytes, isUnix: !hasTls, hasTls ? files.Options : []);
        string uri = hasTls ? $"{export.Uri}?tls-certificates={files.Folder}" : export.Uri;
        await Tool.Run("python3", Path.Combine(AppContext.BaseDirectory, "odd.py"), uri);
        Assert.Equal(0, await export.StopAsync());
    }
}
