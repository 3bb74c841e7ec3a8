namespace Ublk.ControlSim;

/// <summary>Something that an operator does. It has succeeded unless it throws a refusal.</summary>
internal sealed record Verb(string Name, int Weight, Func<Step, Task> RunAsync);

/// <summary>An operator at one node. Two steps with the same seed make the same choices.</summary>
internal sealed class Step(Cluster cluster, int seed)
{
    private readonly int _firstState = cluster.States.Count - 1;

    public Cluster Cluster => cluster;

    public World World => cluster.World;

    public ClusterState State => cluster.State;

    /// <summary>The states from its beginning until now.</summary>
    public IEnumerable<ClusterState> States => cluster.States.Skip(_firstState);

    public Random Random { get; } = new(seed);

    /// <summary>The daemon that gets its requests.</summary>
    public Daemon Daemon
    {
        get => field ??= World.Random.Pick(
            cluster.Daemons.Where(one => one.Time.IsRunning && one.Started.IsCompleted && one.Host.IsMember));
        set;
    }

    /// <summary>The volume that it is about, as that was when it was chosen.</summary>
    public VolumeRecord Volume { get => field ??= Random.Pick(State.Volumes); set; }

    public string Name => Volume.Name;

    public NodeRecord Node
    {
        get => field ??= Random.Pick(State.Nodes.Where(node => node.Standing != NodeStanding.Removed));
        set;
    }

    /// <summary>Mostly chooses a volume for which the verb makes sense, and returns its name.</summary>
    public string Prefer(Func<VolumeRecord, bool> suits)
    {
        if (State.Volumes.Any(suits) && !Random.OneIn(8))
        {
            Volume = Random.Pick(State.Volumes.Where(suits));
        }

        return Name;
    }

    public Task<TReply> CallAsync<TRequest, TReply>(Endpoint<TRequest, TReply> endpoint, TRequest request) =>
        Daemon.CallAsync(endpoint, request);

    public Task<TReply> CallAsync<TReply>(Endpoint<Nothing, TReply> endpoint) =>
        Daemon.CallAsync(endpoint, Nothing.Value);

    /// <summary>Waits for a job, and throws if it fails.</summary>
    public async Task AwaitAsync(JobView job)
    {
        // Asking all the time, as the command line does, would take most of a history's processor time.
        while (State.Jobs.Any(one => one.Id == job.Id && one.IsRunning))
        {
            await cluster.Committed.Next;
        }

        while (job.Stage == JobStage.Running)
        {
            job = await CallAsync(ClusterApi.Job.For(job.Id).Since(job.Version));
        }

        if (job.ExitCode != 0)
        {
            throw new CommandException((ExitCode)job.ExitCode, job.Step);
        }
    }

    /// <summary>Gives a command. If it succeeds, its goal must have been true at some moment.</summary>
    public async Task AchieveAsync<TRequest, TReply>(
        Endpoint<TRequest, TReply> endpoint, TRequest request, Func<ClusterState, bool> isDone)
    {
        if (await CallAsync(endpoint, request) is JobView job)
        {
            await AwaitAsync(job);
        }

        if (!States.Any(isDone))
        {
            World.Fail($"not done: {endpoint.Name}", $"{endpoint.Target} has succeeded, but was not done");
        }
    }

    /// <summary>The same, for a goal of its volume. Another volume may have taken the name.</summary>
    public Task ChangeAsync<TRequest, TReply>(
        Endpoint<TRequest, TReply> endpoint, TRequest request, Func<VolumeRecord, bool> isDone) =>
        AchieveAsync(endpoint, request, state =>
            state.VolumeWithId(Volume.Id) is null or { Standing: VolumeStanding.Deleting } ||
            state.Volumes.Any(one => (one.Id == Volume.Id || one.Name == Name) && isDone(one)));

    /// <summary>The same, for a goal of its node. A replacement may have taken the name.</summary>
    public Task ChangeNodeAsync<TRequest, TReply>(
        Endpoint<TRequest, TReply> endpoint, TRequest request, Func<ClusterState, bool> isDone) =>
        AchieveAsync(endpoint, request, state => state.Node(Node.Id)?.Name != Node.Name || isDone(state));

    /// <summary>A volume's attachment on its node, or on a replacement that has taken the name.</summary>
    public AttachmentRecord? AttachmentOnNode(VolumeRecord volume) => Cluster.State.Nodes
        .Where(node => node.Name == Node.Name).Prepend(Node)
        .Select(node => volume.AttachmentOn(node.Id)).FirstOrDefault(found => found is not null);

    /// <summary>Returns false after a refusal.</summary>
    public async Task<bool> TryAsync(Func<Step, Task> work)
    {
        try
        {
            await work(this);
            return true;
        }
        catch (CommandException)
        {
            return false;
        }
    }
}
