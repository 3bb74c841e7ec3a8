using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.ResponseCompression;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;

namespace Ublk.Node.Monitoring.Web;

/// <summary>Compresses text that does not fit into one packet, with the fastest level of gzip.</summary>
internal sealed class LargeReplyCompression(
    IServiceProvider services, IOptions<ResponseCompressionOptions> options)
    : ResponseCompressionProvider(services, options)
{
    private const int SmallBytes = 1400;

    public static void AddTo(IServiceCollection services) => services
        .AddSingleton<IResponseCompressionProvider, LargeReplyCompression>()
        .Configure<ResponseCompressionOptions>(options =>
        {
            // Sizes of compressed replies can betray a secret in them (BREACH), but no reply holds one.
            options.EnableForHttps = true;
            options.Providers.Add<GzipCompressionProvider>();
            options.MimeTypes =
                ["text/*", "application/json", "application/openmetrics-text", "image/svg+xml"];
        });

    public override bool ShouldCompressResponse(HttpContext context) =>
        context.Response.ContentLength is null or > SmallBytes && base.ShouldCompressResponse(context);
}
