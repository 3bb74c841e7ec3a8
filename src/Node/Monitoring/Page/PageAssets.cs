using System.Reflection;
using System.Security.Cryptography;
using Microsoft.AspNetCore.Http;
using Ublk.Common;

namespace Ublk.Node.Monitoring.Page;

/// <summary>Serves the page's files, which are part of the program.</summary>
internal static class PageAssets
{
    private const string Folder = "page/";

    private static readonly Lazy<Dictionary<string, Asset>> s_assets = new(Load);

    public static async Task WriteAsync(HttpContext context, string name)
    {
        Asset asset = s_assets.Value.GetValueOrDefault(name) ??
            throw new CommandException(ExitCode.NotFound, $"the status page has no file {name}", "open /");

        // The browser asks each time, so that after an upgrade it never mixes the files of two releases.
        context.Response.Headers.CacheControl = "no-cache";
        context.Response.Headers.ETag = asset.Tag;
        if (context.Request.Headers.IfNoneMatch == asset.Tag)
        {
            context.Response.StatusCode = StatusCodes.Status304NotModified;
            return;
        }

        context.Response.ContentType = TypeOf(name);
        context.Response.ContentLength = asset.Bytes.Length;
        await context.Response.Body.WriteAsync(asset.Bytes, context.RequestAborted);
    }

    private static string TypeOf(string name) => Path.GetExtension(name) switch
    {
        ".html" => "text/html; charset=utf-8",
        ".css" => "text/css; charset=utf-8",
        ".js" => "text/javascript; charset=utf-8",
        ".svg" => "image/svg+xml",
        _ => "application/octet-stream",
    };

    private static Dictionary<string, Asset> Load()
    {
        Assembly program = typeof(PageAssets).Assembly;
        return program.GetManifestResourceNames()
            .Where(name => name.StartsWith(Folder, StringComparison.Ordinal))
            .ToDictionary(name => name[Folder.Length..], name =>
            {
                using Stream stream = program.GetManifestResourceStream(name)!;
                byte[] bytes = new byte[stream.Length];
                stream.ReadExactly(bytes);
                return new Asset(bytes, $"\"{Convert.ToHexStringLower(SHA256.HashData(bytes), 0, 12)}\"");
            }, StringComparer.Ordinal);
    }

    private sealed record Asset(byte[] Bytes, string Tag);
}
