using System.Diagnostics;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Hypervisors;

/// <summary>QEMU's NBD client reconnects by itself, whatever has happened to the volume meanwhile.</summary>
public sealed class StaleGuestTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task QemuOutlivesItsDaemonButNotAnotherWriter(bool isDaemonDead)
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            await alpha.ServeAsync("db", "--failover", "manual");
            using var stale = new Qemu(alpha.SocketOf("db"));
            Assert.Contains("wrote", await stale.DoAsync("write -f -P 1 0 4k"));
            await alpha.KillAsync();
            await alpha.StartAsync();
            await TestCluster.UntilInSyncAsync(alpha, "db");
            (await alpha.TypeAsync("volume detach db")).Refused(6, "--force");
            Assert.Contains("wrote", await stale.DoAsync("write -f -P 2 0 4k"));

            Task<string>? late = null;
            if (isDaemonDead)
            {
                await alpha.KillAsync();
            }
            else
            {
                // The write fails when its daemon finds that it has lost the volume.
                alpha.Freeze();
                late = stale.DoAsync("write -f -P 7 0 4k");
            }

            (await beta.TypeAsync("volume attach db --takeover --yes")).Done();
            byte[] bytes = await beta.FillAsync("db", 1, seed: 1);
            await beta.DoAsync("volume", "detach", "db");
            if (isDaemonDead)
            {
                await alpha.StartAsync();
            }
            else
            {
                alpha.Thaw();
            }

            await alpha.UntilLoggedAsync("its device here fails every request");
            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            Assert.DoesNotContain("wrote", await (late ?? Task.FromResult("")));
            Assert.Contains("write failed", await stale.DoAsync("write -f -P 3 0 4k"));
            await alpha.UntilLoggedAsync("may not reconnect to volume db");
            (await alpha.TypeAsync("volume share db beta")).Refused(6, "stale caches");
            AdminRequests.AreSame(bytes, (await alpha.BytesAsync("db"))[..bytes.Length]);

            // A guest that has given its disk back in order may get it again.
            using var fresh = new Qemu(alpha.SocketOf("db"));
            Assert.Contains("wrote", await fresh.DoAsync("write -f -P 4 0 4k"));
            _ = await fresh.DoAsync("close");
            await Wait.UntilAsync(
                async () => (await alpha.TypeAsync("volume detach db")).Code == 0, () => "QEMU stays");
            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            _ = await fresh.DoAsync($"open {Qemu.OptionsFor(alpha.SocketOf("db"))}");
            Assert.Contains("wrote", await fresh.DoAsync("write -f -P 5 0 4k"));
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task ItOutlivesALocalExportButNotAnotherServerOrImage(bool isReplaced)
    {
        await using TestCluster cluster = await TestCluster.PrepareAsync(1);
        string folder = Directory.CreateDirectory($"{cluster.Alpha.Log}.local").FullName;
        string image = $"{folder}/disk.img";
        await File.WriteAllBytesAsync(image, new byte[1 << 20]);
        ImageServer server = await ImageServer.StartAsync(folder, image);
        using var guest = new Qemu(server.Socket);
        await using (server)
        {
            Assert.Contains("wrote", await guest.DoAsync("write -f -P 1 0 4k"));
        }

        await using (await ImageServer.StartAsync(folder, image))
        {
            Assert.Contains("wrote", await guest.DoAsync("write -f -P 2 0 4k"));
        }

        if (isReplaced)
        {
            File.Copy(image, $"{image}.restored");
            File.Move($"{image}.restored", image, overwrite: true);
        }
        else
        {
            await (await ImageServer.StartAtAsync($"{folder}/other", image)).DisposeAsync();
        }

        await using (await ImageServer.StartAsync(folder, image))
        {
            Assert.Contains("write failed", await guest.DoAsync("write -f -P 3 0 4k"));
        }

        Assert.Equal(2, (await File.ReadAllBytesAsync(image))[0]);
    }

    private sealed class Qemu(string socket) : IDisposable
    {
        private const string Prompt = "qemu-io> ";

        private readonly Process _process = new TestProcess(
            "sh", "-c", "exec qemu-io --image-opts \"$0\" 2>&1", OptionsFor(socket)).Start();

        private bool _hasPrompted;

        public static string OptionsFor(string socket) =>
            $"driver=nbd,server.type=unix,server.path={socket},reconnect-delay=8";

        public async Task<string> DoAsync(string command)
        {
            if (!_hasPrompted)
            {
                _ = await UntilPromptAsync();
                _hasPrompted = true;
            }

            await _process.StandardInput.WriteLineAsync(command);
            return await UntilPromptAsync();
        }

        public void Dispose()
        {
            _process.Kill();
            _process.Dispose();
        }

        private async Task<string> UntilPromptAsync()
        {
            using var limit = new CancellationTokenSource(Wait.Limit);
            (string text, char[] more) = ("", new char[4096]);
            while (!text.EndsWith(Prompt, StringComparison.Ordinal))
            {
                int count = await _process.StandardOutput.ReadAsync(more, limit.Token);
                Assert.True(count > 0, $"qemu-io has ended: {text}");
                text += new string(more, 0, count);
            }

            return text;
        }
    }
}
