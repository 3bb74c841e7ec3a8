namespace Ublk.Replication.Checksums;

/// <summary>
/// The blocks that may be read without verification, because a read has verified them within the last hour
/// and nothing was written there since. A hint, which lasts while the cache has their page.
/// </summary>
internal sealed class VerifiedBlocks
{
    /// <summary>The marks of a page expire together, this long after the first of them.</summary>
    public const long LifetimeNs = 3_600_000_000_000;

    private const int WordBits = 64;
    private const int WordsPerFrame = ChecksumCache.BlocksPerPage / WordBits;

    private ulong[] _marks = [];
    private long[] _expiry = [];

    public void Resize(int frames)
    {
        int before = _expiry.Length;
        Array.Resize(ref _marks, frames * WordsPerFrame);
        Array.Resize(ref _expiry, frames);
        _expiry.AsSpan(Math.Min(before, frames)).Fill(long.MinValue);
    }

    public bool Contains(int frame, long block, long now) =>
        now < _expiry[frame] && (WordOf(frame, block) & BitOf(block)) != 0;

    public void Add(int frame, long block, long now)
    {
        if (now >= _expiry[frame])
        {
            _marks.AsSpan(frame * WordsPerFrame, WordsPerFrame).Clear();
            _expiry[frame] = now + LifetimeNs;
        }

        WordOf(frame, block) |= BitOf(block);
    }

    public void Remove(int frame, long block) => WordOf(frame, block) &= ~BitOf(block);

    public void Clear(int frame) => _expiry[frame] = long.MinValue;

    private static ulong BitOf(long block) => 1ul << (int)(block % WordBits);

    private ref ulong WordOf(int frame, long block) =>
        ref _marks[frame * WordsPerFrame + (int)(block / WordBits % WordsPerFrame)];
}
