using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <summary>
/// The opened replicas of a local volume, verified to belong to one volume and to be enough to serve it. They
/// determine the next epoch, and which replicas may be asked to promise it.
/// </summary>
public sealed class LocalVolumeFiles : IDisposable
{
    /// <summary>
    /// Epochs to skip if a replica is absent. It may have promised a few epochs that no other replica saw,
    /// and when it returns it must not know a higher epoch than the one being served.
    /// </summary>
    private const ulong EpochGap = 1000;

    private readonly ReplicaFiles?[] _files;
    private readonly string?[] _problems;
    private bool _isAnyUsed;

    private LocalVolumeFiles(LocalVolumeOptions options)
    {
        Options = options;
        int count = options.Images.Count;
        _files = new ReplicaFiles?[count];
        _problems = new string?[count];
    }

    /// <summary>Settings of the volume.</summary>
    public LocalVolumeOptions Options { get; }

    /// <summary>N and W.</summary>
    public QuorumRule Rule { get; private set; }

    /// <summary>The opened replicas by their places; null if one could not be opened.</summary>
    public IReadOnlyList<ReplicaFiles?> Replicas => _files;

    /// <summary>Why a replica could not be opened, by places.</summary>
    public IReadOnlyList<string?> Problems => _problems;

    /// <summary>One of those that are open; all agree on volume and blocks.</summary>
    public ReplicaFiles Any { get; private set; } = null!;

    /// <summary>Whether the replicas were formatted with --checksums: all of them, or none.</summary>
    public bool VerifiesEveryRead => Any.VerifiesEveryRead;

    /// <summary>The epoch to begin with: above every promise and every history.</summary>
    public Epoch FirstEpoch { get; internal set; }

    /// <summary>Size of the volume in bytes; the newest that a replica knows.</summary>
    public long SizeBytes => Agreement.SizeBytes;

    /// <summary>What is known now of the configuration.</summary>
    internal LocalAgreement Agreement => LocalAgreement.Of(_files);

    /// <summary>
    /// Whether too few replicas hold data, so that recovery must wait for every replica's claim.
    /// </summary>
    public bool NeedsAll { get; private set; }

    /// <summary>Whether a replica holds nothing while another one does.</summary>
    public bool IsBlank(int place) => _files[place] is { } files && IsBlank(files) && _isAnyUsed;

    /// <summary>Opens replicas, all at once; takes as long as the slowest disk.</summary>
    /// <exception cref="ReplicaStoreException">They are not of one volume.</exception>
    /// <exception cref="IOException">Too few could be opened; the message says why for each.</exception>
    public static LocalVolumeFiles Open(LocalVolumeOptions options)
    {
        var found = new LocalVolumeFiles(options);
        try
        {
            Exception?[] failures = found.OpenClosed();
            ulong? forgotten = found.HasQuorumWithData() ? null : MirrorRollback.Settle(found, failures);
            found.Judge(forgotten is null ? failures : found.OpenClosed(), forgotten ?? 0);
            return found;
        }
        catch
        {
            found.Dispose();
            throw;
        }
    }

    /// <summary>Why opened files are not those of a replica of this volume; null when they are.</summary>
    /// <param name="place">The place they are to take.</param>
    public string? RefusalOf(ReplicaFiles files, int place)
    {
        Superblock found = files.Opened.Superblock, wanted = Any.Opened.Superblock;
        if (found.Identity.Cluster != wanted.Identity.Cluster ||
            found.Identity.Volume != wanted.Identity.Volume)
        {
            return $"{files.Path} is part of volume {found.Identity.Volume} in cluster " +
                $"{found.Identity.Cluster}, but {Any.Path} of volume {wanted.Identity.Volume} in " +
                $"cluster {wanted.Identity.Cluster}";
        }

        // A size recorded with a configuration was intended for the volume; a replica that was absent or is
        // new grows to it. Without a configuration, the right size is unknown.
        LocalAgreement agreement = Agreement;
        MetadataState state = files.Opened.State;
        bool isSize = state.Configuration is not null || state.SizeBytes == agreement.SizeBytes ||
            agreement.IsRecorded && state.SizeBytes < agreement.SizeBytes;
        if (!isSize || found.LogicalBlockBytes != wanted.LogicalBlockBytes)
        {
            return $"{files.Path} has {ByteSize.Exact(state.SizeBytes)} in blocks of " +
                $"{found.LogicalBlockBytes}, and the volume {ByteSize.Exact(agreement.SizeBytes)} in " +
                $"blocks of {wanted.LogicalBlockBytes}";
        }

        if (files.VerifiesEveryRead != Any.VerifiesEveryRead)
        {
            (ReplicaFiles with, ReplicaFiles without) = files.VerifiesEveryRead ? (files, Any) : (Any, files);
            return $"{with.Path} verifies every read, and {without.Path} does not: all replicas of a " +
                "volume do, or none. Format one of them as a replacement, with --checksums true or false: " +
                "qublk replica format --replacement --overwrite IMAGE";
        }

        if (_files[place] is { } before && before.Identity.Replica != found.Identity.Replica)
        {
            return $"{files.Path} is replica {found.Identity.Replica} now, and was " +
                $"replica {before.Identity.Replica}";
        }

        for (int other = 0; other < _files.Length; other++)
        {
            if (other != place && _files[other] is { } files2 &&
                files2.Identity.Replica == found.Identity.Replica)
            {
                return $"{files.Path} and {files2.Path} are both replica {found.Identity.Replica}; " +
                    "format one of them with a number of its own";
            }
        }

        return RefusalOfImport(files, place) ?? RefusalOfStranger(files) ?? OlderReplica.RefusalOf(files);
    }

    /// <summary>
    /// The replica in each place, from its files or, if it has not been opened yet, from the others' records.
    /// Null if unknown.
    /// </summary>
    internal ReplicaMember?[] Members()
    {
        var members = new ReplicaMember?[_files.Length];
        for (int place = 0; place < members.Length; place++)
        {
            members[place] = _files[place]?.Identity is { } identity
                ? new ReplicaMember(identity.Replica, identity.Incarnation) : null;
        }

        if (Recorded() is not { } newest)
        {
            return members;
        }

        // Each in its former place, if that is free; the others where there is a place left.
        foreach (bool isFormer in (ReadOnlySpan<bool>)[true, false])
        {
            for (int former = 0; former < members.Length; former++)
            {
                ReplicaMember absent = newest.Members[former];
                bool isNamed = Array.Exists(members, member => member?.Replica == absent.Replica);
                int place = isFormer ? former : Array.IndexOf(members, null);
                if (!isNamed && place >= 0 && members[place] is null)
                {
                    members[place] = absent;
                }
            }
        }

        return members;
    }

    /// <summary>A replica was opened, or opened again.</summary>
    /// <param name="files">Its files; not refused.</param>
    /// <returns>Whether its incarnation is new for this place.</returns>
    internal bool Replace(ReplicaFiles files, int place)
    {
        bool isNew = _files[place]?.Identity.Incarnation != files.Identity.Incarnation;
        _files[place] = files;
        return isNew;
    }

    /// <summary>Refuses another number of images than the volume has replicas.</summary>
    internal void RequireAllNamed(int members)
    {
        if (_files.Length != members)
        {
            throw new ReplicaStoreException(ReplicaStoreError.WrongReplica,
                $"the volume has {members} replicas, and {_files.Length} are named; name all of " +
                "them, including lost ones");
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        foreach (ReplicaFiles? files in _files)
        {
            files?.Dispose();
        }
    }

    private static bool IsBlank(ReplicaFiles files) => files.Opened.State.History.Points.IsEmpty;

    // The newest configuration that a replica has recorded.
    private ReplicaConfiguration? Recorded()
    {
        ReplicaConfiguration? newest = null;
        foreach (ReplicaFiles? files in _files)
        {
            ReplicaConfiguration? known = files?.Opened.State.Configuration;
            newest = (known?.Number ?? 0) > (newest?.Number ?? 0) ? known : newest;
        }

        return newest;
    }

    // Quorums under different rules may not overlap.
    private QuorumRule RuleOf(int wanted)
    {
        int count = _files.Length;
        if (Recorded() is not { } recorded)
        {
            return wanted == 0 ? QuorumRule.Majority(count) : new QuorumRule(count, wanted);
        }

        RequireAllNamed(recorded.Members.Length);
        if (wanted != 0 && wanted != recorded.WriteQuorum)
        {
            throw new ReplicaStoreException(ReplicaStoreError.WrongReplica,
                $"the volume has a write quorum of {recorded.WriteQuorum}, but {wanted} was requested; it " +
                "cannot change after the first start");
        }

        return new QuorumRule(count, recorded.WriteQuorum);
    }

    // If all failures are of one kind, keep that kind, so that the exit code matches.
    private Exception TooFew(int open, Exception[] failures)
    {
        string text = $"{open} of {_files.Length} replicas can be opened, {Rule.PromiseQuorum} are needed: " +
            string.Join("; ", Array.ConvertAll(failures, failure => failure.Message));
        if (failures[0] is ReplicaStoreException store && Array.TrueForAll(
            failures, failure => failure is ReplicaStoreException other && other.Error == store.Error))
        {
            return new ReplicaStoreException(store.Error, text);
        }

        // One that is in use may be free in a moment.
        BlockImageException? image = (BlockImageException?)Array.Find(
            failures, failure => failure is BlockImageException { Error: BlockImageError.Busy }) ??
            failures[0] as BlockImageException;
        return image is null ? new IOException(text) : new BlockImageException(image.Error, text);
    }

    // Returns the failures by places.
    private Exception?[] OpenClosed()
    {
        var failures = new Exception?[_files.Length];
        void ForEachClosed(Action<int> step) => Parallel.For(0, _files.Length, place =>
        {
            try
            {
                if (_files[place] is null && failures[place] is null)
                {
                    step(place);
                }
            }
            catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
            {
                failures[place] = failure;
            }

            _problems[place] = failures[place]?.Message;
        });

        var found = new ReplicaIdentity?[_files.Length];
        ForEachClosed(at => found[at] = ReplicaStore.TryReadSuperblock(Options.Images[at])?.Identity);
        RefuseTwins(found);
        ForEachClosed(at => _files[at] = OpenOne(Options.Images[at], found[at]));
        return failures;
    }

    // They share a live page, so chance would decide which of them opens, and the older one might.
    private void RefuseTwins(ReplicaIdentity?[] found)
    {
        for (int place = 0; place < found.Length; place++)
        {
            if (found[place] is { } identity && Array.IndexOf(found, identity) is var first && first < place)
            {
                throw new ReplicaStoreException(ReplicaStoreError.WrongReplica,
                    $"{Options.Images[first]} and {Options.Images[place]} are both replica " +
                    $"{identity.Replica}, so one is a copy or a link; name each replica once");
            }
        }
    }

    // Both would keep their state in one live page.
    private void RefuseCopyOfServed(string image, ReplicaIdentity? identity)
    {
        if (identity is { Incarnation: var own } && ReplicaLiveFile.IsInUse(Options.LiveDirectory, own))
        {
            // If this very image is being served, its lock says so.
            BlockImage.Open(image, readOnly: true, DirectMode.Off).Dispose();
            throw new BlockImageException(BlockImageError.Busy,
                $"{image} is a copy of a replica that is being served; stop that mirror, or read the copy " +
                $"alone: qublk local attach --read-only {ShellWord.Quote(image)}");
        }
    }

    private ReplicaFiles OpenOne(string image, ReplicaIdentity? identity)
    {
        RefuseCopyOfServed(image, identity);
        ReplicaFiles files = ReplicaFiles.Open(image, Options.Direct, Options.LiveDirectory);
        if (OlderReplica.RefusalOf(files) is { } refusal)
        {
            files.Dispose();
            throw new ReplicaStoreException(ReplicaStoreError.Damaged, refusal);
        }

        return files;
    }

    // Two mirrors may have been given the same IDs. The records of one always share some replica.
    private string? RefusalOfStranger(ReplicaFiles files)
    {
        ReplicaFiles? other = files.Opened.State.Configuration is not { } own ? null
            : Array.Find(_files, one => one?.Opened.State.Configuration is { } theirs &&
                one.Path != files.Path && !theirs.Members.ContainsAny(own.Members));
        return other is null ? null
            : $"{files.Path} and {other.Path} have the same IDs, but belong to different mirrors; check " +
                "their paths and mounts";
    }

    // All imports make the same claim, which any replica that was served outranks.
    private string? RefusalOfImport(ReplicaFiles files, int place)
    {
        static bool HasData(MetadataState state) =>
            state.History.Last.Epoch > 0 && state.Missing.Count < state.Versions.Regions;

        if (files.Opened.State is not { Promise.Epoch: 0, Configuration: null } own || !HasData(own) ||
            _files.Where((_, at) => at != place).OfType<ReplicaFiles>()
                .FirstOrDefault(one => HasData(one.Opened.State)) is not { } other)
        {
            return null;
        }

        return $"{files.Path} was imported, but {other.Path} has data too, and only one can stay. Format " +
            "each replica whose data is to go: qublk replica format --replacement --overwrite IMAGE";
    }

    private bool HasQuorumWithData() =>
        _files.Count(files => files is not null && !IsBlank(files)) >=
        RuleOf(Options.WriteQuorum).PromiseQuorum;

    // Recovery would pick one of them, and serve whatever its image happens to contain.
    private void RefuseOnlyReplacements()
    {
        if (_isAnyUsed || Array.Exists(_files, files => files?.Opened.State.Missing.Count == 0))
        {
            return;
        }

        throw Array.IndexOf(_files, null) >= 0
            ? new ReplicaStoreException(ReplicaStoreError.Missing,
                "the replicas that can be opened are replacements and hold nothing yet; the others are " +
                $"needed: {string.Join("; ", _problems.OfType<string>())}")
            : new ReplicaStoreException(ReplicaStoreError.WrongReplica,
                "all replicas are formatted as replacements, so there is none to copy from. Formatting has " +
                "not changed the images. Import the one that has the volume's data, for example: " +
                $"qublk replica format --import --overwrite {ShellWord.Quote(Any.Path)}");
    }

    // No epoch of a forgotten page is used again: that is how a page tells other backups from its own files.
    private void Judge(Exception?[] failures, ulong forgottenEpoch)
    {
        int open = 0, used = 0;
        ulong highest = forgottenEpoch;
        for (int place = _files.Length - 1; place >= 0; place--)
        {
            if (_files[place] is not { } files)
            {
                continue;
            }

            Any = files;
            open++;
            used += IsBlank(files) ? 0 : 1;
            MetadataState state = files.Opened.State;
            highest = Math.Max(highest, Math.Max(state.Promise.Epoch, state.History.Last.Epoch));
        }

        Rule = RuleOf(Options.WriteQuorum);
        if (open < Rule.PromiseQuorum)
        {
            throw TooFew(open, Array.FindAll(failures, failure => failure is not null)!);
        }

        for (int place = 0; place < _files.Length; place++)
        {
            if (_files[place] is { } files && RefusalOf(files, place) is { } refusal)
            {
                throw new ReplicaStoreException(ReplicaStoreError.WrongReplica, refusal);
            }
        }

        _isAnyUsed = used > 0;
        RefuseOnlyReplacements();
        NeedsAll = _isAnyUsed && used < Rule.PromiseQuorum;
        if (NeedsAll && open < _files.Length)
        {
            throw new ReplicaStoreException(ReplicaStoreError.Missing,
                $"{open - used} of the {open} replicas that can be opened hold nothing yet, and what the " +
                "others may hold is needed: " +
                string.Join("; ", Array.FindAll(_problems, problem => problem is not null)));
        }

        FirstEpoch = new Epoch(highest + (open < _files.Length ? EpochGap : 1));
    }
}
