using System.Collections.Immutable;
using System.Net;
using DotNext.IO;
using DotNext.Net.Cluster.Consensus.Raft.Membership;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// Durably stores the newest committed set of voters, with the index of its entry. Any thread.
/// </summary>
internal sealed class VoterStore : IClusterConfigurationStorage<EndPoint>
{
    private const long None = -1;

    private readonly string _path;
    private readonly SemaphoreSlim _saving = new(1, 1);
    private Func<IClusterConfiguration<EndPoint>, CancellationToken, ValueTask>? _changed;
    private volatile VoterSet _voters;
    private long _index;

    private VoterStore(string path, VoterSet voters, long index)
    {
        _path = path;
        _voters = voters;
        _index = index;
    }

    public event Func<IClusterConfiguration<EndPoint>, CancellationToken, ValueTask> ConfigurationChanged
    {
        add => _changed += value;
        remove => _changed -= value;
    }

    /// <summary>The voters.</summary>
    public VoterSet Voters => _voters;

    /// <summary>Reads the file, or creates it.</summary>
    /// <param name="known">Voters that are assumed until there is a configuration.</param>
    /// <exception cref="RaftException">It is damaged.</exception>
    public static VoterStore Open(string path, IReadOnlyList<EndPoint> known)
    {
        if (RaftFile.Read(path, RaftFileKind.Voters) is not { } file)
        {
            // Created immediately, so that a missing voters file always means damage.
            Write(path, VoterSet.Empty, None);
            file = RaftFile.Read(path, RaftFileKind.Voters)!;
        }

        VoterSet voters = VoterSet.Decode(file.Content.Span) ??
            throw new RaftException(RaftError.Directory, $"{path} is damaged");
        return new VoterStore(
            path, file.Index == None ? new VoterSet(known.ToImmutableHashSet()) : voters, file.Index);
    }

    /// <summary>Replaces the voters, whatever was there: for a recovery.</summary>
    /// <param name="index">Not below that of any configuration in the log.</param>
    public static void Write(string path, VoterSet voters, long index) =>
        RaftFile.Replace(path, new RaftFile(RaftFileKind.Voters, index, 0, voters.Bytes).Encode());

    /// <inheritdoc/>
    /// <exception cref="InvalidDataException">The configuration is corrupt.</exception>
    public async ValueTask<bool> SaveConfigurationAsync<TConfiguration>(
        TConfiguration configuration, long configurationVersion, CancellationToken token = default)
        where TConfiguration : IDataTransferObject
    {
        byte[] bytes = await configuration.ToByteArrayAsync(token: token);
        VoterSet voters = VoterSet.Decode(bytes) ??
            throw new InvalidDataException($"the configuration with index {configurationVersion} is damaged");
        await _saving.WaitAsync(token);
        try
        {
            // After a restart the log replays known configurations.
            if (configurationVersion <= _index)
            {
                return false;
            }

            Write(_path, voters, configurationVersion);
            _voters = voters;
            _index = configurationVersion;
            if (_changed is { } changed)
            {
                await changed(voters, token);
            }

            return true;
        }
        finally
        {
            _saving.Release();
        }
    }

    public ValueTask<IClusterConfiguration<EndPoint>> LoadConfigurationAsync(
        CancellationToken token = default) =>
        ValueTask.FromResult<IClusterConfiguration<EndPoint>>(_voters);

    async ValueTask<(IDataTransferObject Configuration, long Version)>
        IClusterConfigurationStorage.LoadConfigurationAsync(CancellationToken token)
    {
        await _saving.WaitAsync(token);
        try
        {
            return (_voters, _index);
        }
        finally
        {
            _saving.Release();
        }
    }

    public void Dispose() => _saving.Dispose();
}
