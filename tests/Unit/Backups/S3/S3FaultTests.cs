using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Ublk.Backups;
using Ublk.Backups.Chunks;
using Ublk.Backups.S3;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Unit.Backups.S3;

/// <summary>The store against a server that fails as told, with one answer for each connection.</summary>
public sealed class S3FaultTests : IDisposable
{
    private const string HangUp = "", Silence = "silence";
    private const string Entry = "<Contents><Key>p/a</Key><Size>1</Size>" +
        "<LastModified>2026-01-01T00:00:00.000Z</LastModified></Contents>";
    private const string Last = "<IsTruncated>false</IsTruncated>", More = "<IsTruncated>true</IsTruncated>";

    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly ConcurrentQueue<string> _requests = new();
    private readonly PauselessTime _time = new();
    private readonly string _file = Path.GetTempFileName();
    private readonly IObjectStore _store;

    public S3FaultTests()
    {
        _listener.Start();
        File.WriteAllText(_file, $"endpoint = http://{_listener.LocalEndpoint}\naccess_key_id = id\n" +
            "secret_access_key = the-secret\nsession_token = the-token\n");
        _store = ObjectStores.Open("s3://bucket/p", _file, _time);
    }

    [Fact]
    public async Task ALockDoesNotWaitBehindTheChunks()
    {
        using var ending = new CancellationTokenSource();
        Task chunks = Task.WhenAll(
            Enumerable.Range(0, _store.InFlight).Select(i => _store.GetAsync($"chunks/{i}", ending.Token)));
        List<TcpClient> unanswered = [];
        while (unanswered.Count < S3Window.MinRequests)
        {
            unanswered.Add(await _listener.AcceptTcpClientAsync());
            await unanswered[^1].GetStream().ReadExactlyAsync(new byte[1]);
        }

        Serve(Answer(200, ""));
        await _store.PutAsync("locks/a", default, default);
        Assert.StartsWith("PUT /bucket/p/locks/a", Assert.Single(_requests), StringComparison.Ordinal);
        await ending.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => chunks);
        unanswered.ForEach(client => client.Dispose());
    }

    [Fact]
    public async Task PassingFaultsAreOutlasted()
    {
        Serve(
            Error(503, "SlowDown"), HangUp, Answer(502, "<html>"), Silence, Error(400, "RequestTimeout"),
            Answer(200, "whole bytes")[..^3], Answer(429, ""), Answer(200, "whole bytes"));
        Assert.Equal("whole bytes"u8.ToArray(), await _store.GetAsync("a", default));
        Assert.Equal(8, _requests.Count);
        Assert.All(
            _requests, request => Assert.Contains("token: the-token", request, StringComparison.Ordinal));
    }

    [Fact]
    public async Task ABrokenPageAndAProxysFaultAreOutlasted()
    {
        Serve(Page(Last + Entry + "<Contents>"), Answer(520, "<html>"), Page(Last + Entry));
        Assert.Single(await _store.ListAsync("", default).ToListAsync());
    }

    [Fact]
    public async Task TheLargestManifestIsNotTooLongToRead()
    {
        Serve(
            $"HTTP/1.1 200 X\r\nContent-Length: {74L * ChunkLayout.MaxChunks}\r\n\r\ncut",
            Answer(200, "whole"));
        Assert.Equal("whole"u8.ToArray(), await _store.GetAsync("a", default));
    }

    [Theory]
    [InlineData("DEEP_ARCHIVE", true)]
    [InlineData("GLACIER", true)]
    [InlineData("GLACIER_IR", false)]
    public async Task AListTellsWhatIsArchived(string kind, bool isArchived)
    {
        Serve(Page(Last + Entry.Insert("<Contents>".Length, $"<StorageClass>{kind}</StorageClass>")));
        Assert.Equal(isArchived, Assert.Single(await _store.ListAsync("", default).ToListAsync()).IsArchived);
    }

    [Fact]
    public async Task AnUploadIsRepeatedWhole()
    {
        Serve(Error(500, "InternalError"), Error(200, "InternalError"), Silence, Answer(200, ""));
        await _store.PutAsync("a", "bytes"u8.ToArray(), default);
        Assert.Equal(4, _requests.Count);
        Assert.All(_requests, request => Assert.Matches("(?s)^PUT /bucket/p/a .*\nbytes$", request));
    }

    [Fact]
    [Trait("Kind", "Integration")]
    public async Task AStalledPackIsSentAgainWithinAMinute()
    {
        using IObjectStore store = ObjectStores.Open("s3://bucket/p", _file, TimeProvider.System);
        Task upload = store.PutAsync("packs/a", new byte[16 << 20], default);
        using TcpClient stalled = await _listener.AcceptTcpClientAsync();
        Serve(Answer(200, ""));
        await upload.WaitAsync(Wait.Limit);
    }

    [Fact]
    public async Task AnObjectThatOnlyAReadFindsArchivedCountsAsDamaged()
    {
        Serve(Error(403, "InvalidObjectState"));
        var damage = await Assert.ThrowsAsync<DamageException>(() => _store.GetAsync("a", default));
        Assert.Contains("archive", damage.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task ALastingFaultEndsTheRetries()
    {
        Serve(Error(503, "SlowDown"));
        await FailsAsync(
            _store.DeleteAsync("a", default), "cannot delete a in s3://bucket/p: http", "503 SlowDown");
        Assert.Equal(11, _requests.Count);
    }

    [Fact]
    public async Task AnEndpointThatNeverAnsweredGetsFewRetries()
    {
        Serve("220 this is no HTTP\r\n");
        await FailsAsync(_store.GetAsync("a", default), $"check the endpoint in {_file}");
        Assert.Equal(3, _requests.Count);
    }

    [Fact]
    public async Task ASignalEndsTheWait()
    {
        using var signal = new CancellationTokenSource();
        Task reading = _store.GetAsync("a", signal.Token);
        using TcpClient accepted = await _listener.AcceptTcpClientAsync();
        await signal.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => reading);
    }

    [Fact]
    public async Task ARefusalIsNotRepeatedAndShowsNoSecret()
    {
        Serve(Answer(
            403, "<Error><Code>AccessDenied</Code><Message>the-token\nthe-secret</Message></Error>"));
        await FailsAsync(_store.GetAsync("a", default), "403 AccessDenied: *** ***; the key in");
        Assert.DoesNotContain("the-secret", Assert.Single(_requests), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(false, "region_one region_one")]
    [InlineData(true, "region_one Region_One Region_One")]
    public async Task ARegionWithCapitalsIsSignedAsTheServerWantsIt(bool isExact, string signed)
    {
        await File.AppendAllTextAsync(_file, "region = Region_One\n");
        using IObjectStore store = ObjectStores.Open("s3://bucket/p", _file, _time);
        Serve(isExact ? Error(400, "AuthorizationHeaderMalformed") : Answer(200, "a"), Answer(200, "a"));
        Assert.NotNull(await store.GetAsync("a", default));
        Assert.NotNull(await store.GetAsync("a", default));
        Assert.Equal(signed, string.Join(' ', _requests.Select(
            request => request.Split("Credential=")[1].Split('/')[2])));
    }

    [Fact]
    public async Task ARedirectIsNotFollowed()
    {
        Serve(Answer(307, "", "Location: /elsewhere\r\nx-amz-bucket-region: eu-west-1\r\n"));
        await FailsAsync(_store.GetAsync("a", default), "the bucket is in eu-west-1");
        Assert.Single(_requests);
    }

    [Theory]
    [InlineData(200)]
    [InlineData(404)]
    public async Task AnotherWebServerIsNotTakenForAStore(int status)
    {
        Serve(Answer(status, "<html>Welcome</html>", headers: ""));
        await FailsAsync(_store.GetAsync("a", default), "web console");
        await FailsAsync(_store.PutAsync("a", new byte[1], default), "web console");
        await FailsAsync(_store.ListAsync("", default).ToListAsync().AsTask(), "web console");
    }

    // The second is what a server sends that knows only the first version of ListObjects.
    [Theory]
    [InlineData(Entry)]
    [InlineData(More + "<NextMarker>p/a</NextMarker>" + Entry)]
    [InlineData(More + "<NextContinuationToken>same</NextContinuationToken>" + Entry)]
    [InlineData(Last + "<Contents><Key>p/a</Key></Contents>")]
    [InlineData(Last + "<Contents><Key>q/a</Key><Size>1</Size>" +
        "<LastModified>2026-01-01</LastModified></Contents>")]
    [InlineData(Last + Entry + "<Contents>")]
    public async Task AListInDoubtIsRefused(string page)
    {
        Serve(Page(page));
        await FailsAsync(_store.ListAsync("", default).ToListAsync().AsTask(), "no complete list");
    }

    [Fact]
    public async Task AListGoesOnAfterAnEmptyPageAndAFault()
    {
        Serve(
            Page(More + "<NextContinuationToken>1/a+b=</NextContinuationToken>"), Error(500, "InternalError"),
            Page(Last + Entry.Replace("p/a", "p/", StringComparison.Ordinal) + Entry));
        Assert.Equal(
            [new StoredObject("a", 1, new DateTimeOffset(2026, 1, 1, 0, 0, 0, TimeSpan.Zero))],
            await _store.ListAsync("", default).ToListAsync());
        Assert.Contains("continuation-token=1%2Fa%2Bb%3D ", _requests.Last(), StringComparison.Ordinal);
    }

    public void Dispose()
    {
        _store.Dispose();
        _listener.Dispose();
        File.Delete(_file);
    }

    private static string Answer(int status, string body, string headers = "ETag: \"1\"\r\n") =>
        $"HTTP/1.1 {status} X\r\nConnection: close\r\n{headers}Content-Length: {body.Length}\r\n\r\n{body}";

    private static string Error(int status, string code) =>
        Answer(status, $"<Error><Code>{code}</Code></Error>");

    private static string Page(string inner) => Answer(200, $"<ListBucketResult>{inner}</ListBucketResult>");

    private static async Task FailsAsync(Task request, params string[] words)
    {
        string message = (await Assert.ThrowsAsync<S3Exception>(() => request)).Message;
        Assert.All(words, word => Assert.Contains(word, message, StringComparison.Ordinal));
    }

    // The last answer is repeated, until the listener is disposed.
    private void Serve(params string[] answers) => _ = Task.Run(async () =>
    {
        for (int i = 0; ; i++)
        {
            using TcpClient client = await _listener.AcceptTcpClientAsync();
            using var reader = new StreamReader(client.GetStream(), Encoding.ASCII);
            List<string> lines = [];
            while (await reader.ReadLineAsync() is { Length: > 0 } line)
            {
                lines.Add(line);
            }

            char[] body = new char[int.Parse(lines.Find(
                line => line.StartsWith("Content-Length", StringComparison.Ordinal))?.Split(' ')[1] ?? "0")];
            if (body.Length > 0)
            {
                _ = await reader.ReadBlockAsync(body);
            }

            _requests.Enqueue(string.Join('\n', [.. lines, new string(body)]));
            string answer = answers[Math.Min(i, answers.Length - 1)];
            if (answer == Silence)
            {
                _time.EndLimit();
                await ((Task)reader.ReadToEndAsync()).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                continue;
            }

            await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes(answer));
        }
    });
}
