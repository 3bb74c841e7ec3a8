using System.Collections.Concurrent;
using System.Text;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Runtime;

/// <summary>
/// Notices that a file of an open replica is deleted, replaced, shortened or emptied, or that its filesystem
/// is gone: the replica's descriptors would go on working. A look may block, so each filesystem has a
/// thread for its replicas. It does not allocate, and reads only from an image that has changed.
/// </summary>
internal sealed class FileWatch : IDisposable
{
    // A search for a sample makes ZFS write what it has cached.
    private const int LooksPerSearch = 10;

    // In each round, about so many of the replicas that nobody uses are looked at.
    private const int UnusedPerRound = 100;

    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(1);
    private static readonly ConcurrentDictionary<string, Lazy<List<FileWatch>>> s_filesystems =
        new(StringComparer.Ordinal);

    private readonly List<FileWatch> _all;
    private readonly StampedImage _image;
    private readonly ImageGuard _guard;
    private readonly MetadataState _state;
    private WatchedFile[] _files;
    private readonly ReplicaLiveFile _live;
    private readonly long _mappedBytes;
    private readonly Lock _looking = new();
    private Action? _onLoss;
    private volatile string? _loss;
    private volatile bool _wasShort;
    private (ulong Sectors, ulong Applied, ulong Durable) _seen;
    private int _looksToSearch;
    private int _users = 1;
    private bool _isDisposed;

    /// <summary>Notes the files that are there now.</summary>
    /// <param name="image">The verified image; owned from now on, but not when this throws.</param>
    /// <param name="opened">The replica; its machine changes the state on another thread.</param>
    public FileWatch(StampedImage image, ImageGuard guard, OpenedReplica opened)
    {
        (_image, _guard, _state, _mappedBytes) = (image, guard, opened.State, opened.State.SizeBytes);
        string path = image.Path;
        List<WatchedFile> files = [new(ReplicaFormat.MetadataPath(path), _ => opened.Superblock.FileBytes)];
        if (image.SizeBytes is not null)
        {
            files.Insert(0, new WatchedFile(path, sizeBytes => sizeBytes));
        }

        _files = [.. files];
        if (opened.KeepsChecksums)
        {
            AddChecksums();
        }

        _all = s_filesystems.GetOrAdd(PathStatus.DeviceOf(path) ?? "", _ => new(StartThread)).Value;

        // The replica's own mapping ends when the volume grows.
        _live = ReplicaLiveFile.OpenExisting(path) ?? throw new IOException($"{path} has lost its live page");
    }

    /// <summary>What has happened to a file; null if nothing has. Any thread.</summary>
    public string? Loss => _loss;

    /// <summary>Whether the replica has a session, and so is looked at in every round. Any thread.</summary>
    public bool IsInUse { get; set; }

    /// <summary>Begins to watch, once the replica's machine has set up the live page.</summary>
    /// <param name="onLoss">Called on the watching thread when it finds a loss.</param>
    public void Start(Action onLoss)
    {
        _onLoss = onLoss;
        lock (_all)
        {
            _all.Add(this);
            Monitor.Pulse(_all);
        }
    }

    /// <summary>Watches the checksum file too. Blocks.</summary>
    public void AddChecksums()
    {
        using Lock.Scope held = _looking.EnterScope();
        _files = [.. _files, new WatchedFile(ChecksumFile.PathOf(_image.Path), ChecksumFile.LengthOf)];
    }

    /// <summary>Looks at the paths now, and returns <see cref="Loss"/>. Blocks.</summary>
    public string? LookAtPaths()
    {
        using Lock.Scope held = _looking.EnterScope();
        foreach (WatchedFile file in _files)
        {
            _loss ??= file.LossOf(_state.SizeBytes);
        }

        return _loss;
    }

    /// <summary>
    /// Renames a <see cref="LongerRing"/>, which is no loss; returns the former file. Blocks.
    /// </summary>
    /// <exception cref="IOException">A file was lost before, or the disk has failed.</exception>
    public FileHandle SwitchTo(Superblock longer)
    {
        using Lock.Scope held = _looking.EnterScope();
        FileHandle former =
            LookAtPaths() is { } loss ? throw new IOException(loss) : _image.MoveToLongerRing();
        string path = ReplicaFormat.MetadataPath(_image.Path);
        _files[Array.FindIndex(_files, file => file.Path == path)] = new(path, _ => longer.FileBytes);
        return former;
    }

    /// <summary>Whether the image has its length, or else notes the loss. Does not block.</summary>
    public bool HasLength()
    {
        // The volume's size is read first, because it rises only after the image has grown.
        if (_state.SizeBytes > _image.SizeBytes)
        {
            _wasShort = true;
            _loss ??= _files[0].Shortened;
        }

        return _loss is null;
    }

    /// <summary>Stops watching. A look that is under way closes the files when it ends.</summary>
    public void Dispose()
    {
        lock (_all)
        {
            if (!_isDisposed)
            {
                _isDisposed = true;
                _ = _all.Remove(this);
                Leave();
            }
        }
    }

    private static List<FileWatch> StartThread()
    {
        List<FileWatch> all = [];
        new Thread(() => LookAtAll(all)) { Name = "qublk-files", IsBackground = true }.Start();
        return all;
    }

    private static void LookAtAll(List<FileWatch> all)
    {
        for (int at = 0, round = 0; ; at++)
        {
            FileWatch watch;
            lock (all)
            {
                for (; at >= all.Count; at = 0, round++)
                {
                    _ = Monitor.Wait(all, all.Count == 0 ? Timeout.InfiniteTimeSpan : s_pause);
                }

                watch = all[at];
                if (!watch.IsInUse && (at + round) % (1 + all.Count / UnusedPerRound) != 0)
                {
                    continue;
                }

                watch._users++;
            }

            watch.Look();
            lock (all)
            {
                watch.Leave();
            }
        }
    }

    private void Leave()
    {
        if (--_users == 0)
        {
            if (_wasShort)
            {
                _guard.RecordShort();
            }

            _image.Dispose();
            _live.Dispose();
        }
    }

    private void Look()
    {
        using Lock.Scope held = _looking.EnterScope();
        FileFacts? facts = FileFacts.Of(_image.File);
        var now = (facts?.Sectors ?? 0, _live.Page.Applied.Sequence, _state.Durable.Sequence);
        _looksToSearch = Math.Max(0, _looksToSearch - 1);
        if (HasLength() && LookAtPaths() is null && facts is { IsRegular: true } && now != _seen)
        {
            int looksToNextSearch = _guard.HasSample ? LooksPerSearch : 0;
            if (_guard.IsSampleCurrent(_state, _live.Page))
            {
                _seen = now;
                if (_guard.IsEmptied(_state, _live.Page))
                {
                    _guard.RecordEmptied();
                    _loss ??= $"{_image.Path} {ImageGuard.Emptied}";
                }
            }
            else if (_looksToSearch == 0 && _guard.TrySample(_state, _live.Page, _mappedBytes))
            {
                (_seen, _looksToSearch) = (now, looksToNextSearch);
            }
        }

        if (_loss is not null)
        {
            _onLoss!();
        }
    }

    private sealed class WatchedFile(string path, Func<long, long> lengthFor)
    {
        private readonly byte[] _name = Encoding.UTF8.GetBytes(path + '\0');
        private readonly FileIdentity? _identity = FileFacts.At(path)?.Identity;

        public string Path => path;

        public string Shortened => $"{path} was made shorter while it was in use";

        // A volume's size rises only after its files have grown.
        public string? LossOf(long sizeBytes)
        {
            if (FileFacts.At(_name) is not { } now)
            {
                return $"{path} was deleted or moved, or its filesystem is gone";
            }

            if (now.Identity != _identity)
            {
                return $"{path} was replaced by another file while it was in use";
            }

            return now.SizeBytes < lengthFor(sizeBytes) ? Shortened : null;
        }
    }
}
