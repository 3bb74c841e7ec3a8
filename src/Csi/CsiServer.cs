using System.Net.Sockets;
using System.Text;
using Grpc.AspNetCore.Server;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.Csi.Mounting;
using Ublk.Csi.Provisioning;

namespace Ublk.Csi;

/// <summary>Serves gRPC on unix sockets that only this user can use.</summary>
internal static class CsiServer
{
    /// <summary>Starts the identity service, and those that are given.</summary>
    public static async Task<WebApplication> StartAsync(
        IReadOnlyList<string> sockets, AdminClient daemon, ILoggerFactory logs,
        ControllerService? controller = null, NodeService? node = null,
        RegistrationService? registration = null)
    {
        WebApplicationBuilder builder = QuietHost.CreateBuilder(logs);
        _ = builder.WebHost.UseKestrelCore().ConfigureKestrel(kestrel =>
        {
            kestrel.RequestHeaderEncodingSelector = name => name == ":authority" ? new AnyAuthority() : null;
            foreach (string socket in sockets)
            {
                kestrel.Listen(Claim(socket), listener => listener.Protocols = HttpProtocols.Http2);
            }
        });
        _ = builder.Services.AddRoutingCore().AddSingleton(new IdentityService(daemon))
            .AddSingleton(_ => controller!).AddSingleton(_ => node!).AddSingleton(_ => registration!)
            .PostConfigure<GrpcServiceOptions>(options => options.CompressionProviders.Clear())
            .AddGrpc(options => options.Interceptors.Add<CsiErrors>());
        WebApplication server = builder.Build();
        _ = server.MapGrpcService<IdentityService>();
        if (controller is not null)
        {
            _ = server.MapGrpcService<ControllerService>();
        }

        if (node is not null)
        {
            _ = server.MapGrpcService<NodeService>();
        }

        if (registration is not null)
        {
            _ = server.MapGrpcService<RegistrationService>();
        }

        await server.StartAsync();
        foreach (string socket in sockets)
        {
            File.SetUnixFileMode(socket, UnixFileMode.UserRead | UnixFileMode.UserWrite);
        }

        return server;
    }

    // A plugin that was killed has left its socket.
    private static UnixDomainSocketEndPoint Claim(string socket)
    {
        UnixDomainSocketEndPoint place = SocketPath.EndPointOf(socket);
        _ = Directory.CreateDirectory(Path.GetDirectoryName(socket)!);
        SocketPath.Clear(socket, "give another path");
        return place;
    }

    // The kubelet sends the socket's path as the authority, and Kestrel refuses that as a host name.
    private sealed class AnyAuthority : Encoding
    {
        private const string Host = "localhost";

        public override int GetCharCount(byte[] bytes, int index, int count) => Host.Length;

        public override int GetMaxCharCount(int byteCount) => Host.Length;

        public override int GetChars(byte[] bytes, int byteIndex, int byteCount, char[] chars, int charIndex)
        {
            Host.CopyTo(chars.AsSpan(charIndex));
            return Host.Length;
        }

        public override int GetByteCount(char[] chars, int index, int count) =>
            throw new NotSupportedException();

        public override int GetMaxByteCount(int charCount) => throw new NotSupportedException();

        public override int GetBytes(
            char[] chars, int charIndex, int charCount, byte[] bytes, int byteIndex) =>
            throw new NotSupportedException();
    }
}
