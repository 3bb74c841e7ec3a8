namespace Ublk.ControlPlane.Raft;

/// <summary>
/// One end of a connection between voters, on which requests and replies alternate. The library has one time
/// limit for all requests, so each end sets its own by the first byte, which is the kind of the request.
/// </summary>
internal abstract class RaftStream(Stream inner) : Stream
{
    // The library's kinds of requests, in the pinned version.
    public const byte AppendEntries = 4, InstallSnapshot = 5, GetMetadata = 6;

    public override bool CanRead => true;

    public override bool CanSeek => false;

    public override bool CanWrite => true;

    public override long Length => throw new NotSupportedException();

    public override long Position
    {
        get => throw new NotSupportedException();
        set => throw new NotSupportedException();
    }

    protected Stream Inner { get; set; } = inner;

    public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public override void Flush()
    {
    }

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            Inner.Dispose();
        }

        base.Dispose(disposing);
    }
}
