using System.Net;
using System.Runtime.CompilerServices;
using Ublk.Common;
using Ublk.Replication.Snapshots;

namespace Ublk.Backups.S3;

/// <summary>
/// A repository's place in a bucket of S3 or of a compatible store. The bucket is named in the path, so that
/// the endpoint needs neither a name in DNS nor a certificate for each bucket.
/// </summary>
internal sealed class S3Store : IObjectStore
{
    private readonly S3Address _address;
    private readonly S3Server _server;
    private readonly S3Window _window;
    private readonly string _endpoint;

    private S3Store(S3Address address, S3Credentials credentials, TimeProvider time)
    {
        _address = address;
        _endpoint = credentials.Endpoint.GetLeftPart(UriPartial.Authority);
        _server = new S3Server(credentials, time);
        _window = new S3Window(time);
    }

    public string Address => _address.ToString();

    public int InFlight { get; } = S3Window.ChunksFor(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes);

    /// <summary>Opens s3://BUCKET/PREFIX. Nothing is sent yet.</summary>
    /// <exception cref="CommandException">The address or the file is not usable.</exception>
    public static S3Store Open(string address, string? credentialsFile, TimeProvider time)
    {
        var parsed = S3Address.Parse(address);
        return new S3Store(parsed, S3Credentials.ReadFile(credentialsFile ?? throw new CommandException(
            ExitCode.Usage, $"{parsed} needs --credentials-file FILE, with {S3Credentials.Form}")), time);
    }

    public async Task<byte[]?> GetAsync(string key, ByteRange? part, CancellationToken cancellationToken)
    {
        S3Reply reply = await SendAsync(
            $"read {key}", HttpMethod.Get, PathOf(key), default, part, cancellationToken);
        if (!reply.IsGood)
        {
            return !reply.IsArchived ? null : throw new DamageException(
                "the store has moved it to an archive, from which it must be ordered first");
        }

        if (reply.HasTag)
        {
            // A server may ignore the range.
            return part is { } range && reply.Status == HttpStatusCode.OK
                ? [.. reply.Body.Skip((int)range.OffsetBytes).Take((int)range.LengthBytes)] : reply.Body;
        }

        throw Failure($"read {key}", $"sends no ETag; {S3Reply.NotS3}");
    }

    public async Task PutAsync(string key, ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken)
    {
        S3Reply reply =
            await SendAsync($"write {key}", HttpMethod.Put, PathOf(key), bytes, null, cancellationToken);
        if (reply is not { IsGood: true, HasTag: true })
        {
            throw Failure($"write {key}", $"does not confirm it with an ETag; {S3Reply.NotS3}");
        }
    }

    /// <summary>Nothing to do: S3 answers a request when it is durable.</summary>
    public Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task DeleteAsync(string key, CancellationToken cancellationToken) =>
        SendAsync($"delete {key}", HttpMethod.Delete, PathOf(key), default, null, cancellationToken);

    public async IAsyncEnumerable<StoredObject> ListAsync(
        string folder, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        string prefix = _address.Prefix + folder, what = $"list {(folder is "" ? "the objects" : folder)}";
        HashSet<string> tokens = new(StringComparer.Ordinal);
        string? token = null;
        do
        {
            string target = $"/{_address.Bucket}?list-type=2&prefix={Uri.EscapeDataString(prefix)}" +
                (token is null ? "" : $"&continuation-token={Uri.EscapeDataString(token)}");
            S3Reply reply = await SendAsync(what, HttpMethod.Get, target, default, null, cancellationToken);
            if (reply.Page(prefix, out token) is not { } page || (token is not null && !tokens.Add(token)))
            {
                throw Failure(what, $"sends no complete list for ListObjectsV2; {S3Reply.NotS3}");
            }

            foreach (StoredObject found in page)
            {
                yield return found with { Key = found.Key[_address.Prefix.Length..] };
            }
        }
        while (token is not null);
    }

    public void Dispose()
    {
        _server.Dispose();
        _window.Dispose();
    }

    private string PathOf(string key) => string.Join(
        '/', $"/{_address.Bucket}/{_address.Prefix}{key}".Split('/').Select(Uri.EscapeDataString));

    private async Task<S3Reply> SendAsync(
        string what, HttpMethod method, string target, ReadOnlyMemory<byte> body, ByteRange? part,
        CancellationToken token)
    {
        // The renewal of a lock must not wait behind the chunks.
        bool isChunk = target.StartsWith(PathOf(BackupRepository.Chunks), StringComparison.Ordinal) ||
            target.StartsWith(PathOf(BackupRepository.Packs), StringComparison.Ordinal);
        try
        {
            return await _server.SendAsync(method, target, body, part, isChunk ? _window : null, token);
        }
        catch (S3Exception e)
        {
            throw Failure(what, e.Message, e.Code);
        }
    }

    private S3Exception Failure(string what, string cause, ExitCode code = ExitCode.Failure) =>
        new($"cannot {what} in {Address}: {_endpoint} {cause}", code);
}
