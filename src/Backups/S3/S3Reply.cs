using System.Globalization;
using System.Net;
using System.Xml;
using System.Xml.Linq;
using Ublk.Common;

namespace Ublk.Backups.S3;

/// <summary>What a server has answered, and what that means.</summary>
/// <param name="Body">All of its bytes.</param>
/// <param name="HasTag">Whether it has an ETag, as S3 gives for each object.</param>
/// <param name="Region">The bucket's region, if a header names it.</param>
internal sealed record S3Reply(HttpStatusCode Status, byte[] Body, bool HasTag, string? Region)
{
    /// <summary>What to do if the server is something else.</summary>
    public const string NotS3 = "is the endpoint that of S3, and not of a web console?";

    private const int MaxQuotedLength = 300;

    private XElement? _root;

    /// <summary>Whether the request was carried out.</summary>
    public bool IsGood =>
        Status is HttpStatusCode.OK or HttpStatusCode.NoContent or HttpStatusCode.PartialContent;

    /// <summary>Whether its status is one with which servers refuse a signature.</summary>
    public bool IsUnauthorized => Status is HttpStatusCode.BadRequest or HttpStatusCode.Forbidden;

    /// <summary>Whether the bucket is there and the object is not. Any web server can say 404.</summary>
    public bool IsNoSuchKey =>
        Status == HttpStatusCode.NotFound && Text(Root("Error"), "Code") == "NoSuchKey";

    /// <summary>Whether the object is archived. With Intelligent-Tiering, no list shows that.</summary>
    public bool IsArchived => !IsGood && Text(Root("Error"), "Code") == "InvalidObjectState";

    /// <summary>Whether it is an error under a good status, as S3 may send for an upload.</summary>
    public bool IsLateError => IsGood && Body.Length > 0 && Root("Error") is not null;

    /// <summary>Whether it begins a list, but is not valid XML. S3 may send that with status 200.</summary>
    public bool IsBrokenList => IsGood && (Body.Length == 0 || Body.AsSpan().IndexOf("<ListBucket"u8) >= 0) &&
        Root("ListBucketResult") is null;

    /// <summary>The failure that it reports.</summary>
    public S3Exception Refusal(S3Credentials credentials)
    {
        XElement? error = Root("Error");
        string? code = Text(error, "Code"), region = Region ?? Text(error, "Region");
        string file = credentials.FilePath;
        bool isPassing = (int)Status is 408 or 429 or (>= 500 and not (501 or 505)) ||
            code is "RequestTimeout" or "OperationAborted" or "BadDigest" or "XAmzContentSHA256Mismatch";
        (string? advice, ExitCode exit) = (code, (int)Status) switch
        {
            _ when isPassing => (null, ExitCode.Failure),
            ("NoSuchBucket", _) => ("create the bucket first", ExitCode.NotFound),
            ("RequestTimeTooSkewed", _) => ("set this host's clock", ExitCode.Failure),
            ("AuthorizationHeaderMalformed", _) or (_, >= 300 and < 400) => (
                $"check endpoint and region in {file}" +
                (region is null ? "" : $": the bucket is in {region}"),
                ExitCode.Failure),
            ("SignatureDoesNotMatch" or "InvalidAccessKeyId" or "InvalidToken" or "ExpiredToken", _) =>
                ($"check the keys in {file}", ExitCode.NoPermission),
            ("AccessDenied", _) =>
                ($"the key in {file} must be allowed to list, get, put and delete", ExitCode.NoPermission),
            (null, _) => (NotS3, ExitCode.Failure),
            _ => (null, ExitCode.Failure),
        };
        string said = $"{(int)Status} {code ?? Status.ToString()}" +
            (Text(error, "Message") is { Length: > 0 } message ? $": {message.TrimEnd('.')}" : "");
        return new S3Exception(
            $"answers {Quoted(said, credentials)}" +
                (advice is null ? "" : $"; {Quoted(advice, credentials)}"),
            exit)
        { IsPassing = isPassing };
    }

    /// <summary>
    /// Reads a page of ListObjectsV2. A list that silently lacks a backup would let a prune delete that
    /// backup's chunks, so all that is in doubt is refused.
    /// </summary>
    /// <param name="prefix">What was asked for.</param>
    /// <param name="next">The token for the next page; null after the last.</param>
    /// <returns>The objects, with their whole keys; null if this is no such page.</returns>
    public List<StoredObject>? Page(string prefix, out string? next)
    {
        XElement? page = Root("ListBucketResult");
        string? isCut = Text(page, "IsTruncated");
        next = isCut == "true" ? Text(page, "NextContinuationToken") : null;
        if (isCut != "false" && string.IsNullOrEmpty(next))
        {
            return null;
        }

        List<StoredObject> objects = [];
        foreach (XElement entry in page!.Elements().Where(entry => entry.Name.LocalName == "Contents"))
        {
            if (Text(entry, "Key") is not { } key || !key.StartsWith(prefix, StringComparison.Ordinal) ||
                !long.TryParse(Text(entry, "Size"), NumberStyles.None, null, out long size) ||
                !DateTimeOffset.TryParse(
                    Text(entry, "LastModified"), null, DateTimeStyles.AssumeUniversal, out var written))
            {
                return null;
            }

            // Consoles make such objects to show folders.
            if (!key.EndsWith('/'))
            {
                objects.Add(new StoredObject(key, size, written)
                {
                    IsArchived = Text(entry, "StorageClass") is "GLACIER" or "DEEP_ARCHIVE",
                });
            }
        }

        return objects;
    }

    private static string? Text(XElement? parent, string name) =>
        parent?.Elements().FirstOrDefault(child => child.Name.LocalName == name)?.Value;

    // The server's words go to terminals, logs and the cluster's metadata.
    private static string Quoted(string text, S3Credentials credentials)
    {
        string?[] secrets = [credentials.SecretAccessKey, credentials.SessionToken];
        foreach (string secret in secrets.OfType<string>())
        {
            text = text.Replace(secret, "***", StringComparison.Ordinal);
        }

        return string.Concat(text.Take(MaxQuotedLength).Select(c => char.IsControl(c) ? ' ' : c));
    }

    private XElement? Root(string name) => (_root ??= Parse()) is { } root && root.Name.LocalName == name
        ? root : null;

    private XElement? Parse()
    {
        try
        {
            // The default settings refuse a DTD.
            using var reader = XmlReader.Create(
                new MemoryStream(Body), new XmlReaderSettings { CheckCharacters = false });
            return XElement.Load(reader);
        }
        catch (XmlException)
        {
            return null;
        }
    }
}
