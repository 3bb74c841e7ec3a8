using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Backups;

/// <summary>A repository in a directory, as the operator of one node uses it.</summary>
internal sealed record OneNodeRepository(TestNode Node, string Root)
{
    public string Restored => Path.Combine(Path.GetDirectoryName(Node.Log)!, "restored");

    /// <summary>Makes it, and has the node serve an empty volume db of 8 MiB.</summary>
    public static async Task<OneNodeRepository> MakeAsync(TestNode node, string folder = "repository")
    {
        var made = new OneNodeRepository(node, Path.Combine(Path.GetDirectoryName(node.Log)!, folder));
        await made.ServeAsync();
        (await made.AskAsync("init")).Done();
        return made;
    }

    public Task ServeAsync() =>
        Node.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 8 * Mebibyte, Replicas = 1 });

    public Task<Outcome> AskAsync(string verb, params string[] words) =>
        Node.AskAsync(["backup", verb, Root, .. words]);

    /// <summary>Backs db up, and returns the backup's name.</summary>
    public async Task<string> RunAsync() =>
        (await AskAsync("run", "db", "--local", "--json")).Done().Json.GetProperty("backup").GetString()!;

    /// <summary>Writes all of db anew, and backs it up.</summary>
    public async Task<(string Name, byte[] Bytes)> FillAndRunAsync(int seed)
    {
        byte[] bytes = await Node.FillAsync("db", 8, seed);
        return (await RunAsync(), bytes);
    }

    /// <summary>Writes all of db anew, and sets a schedule until it has run once.</summary>
    /// <param name="name">Null for the volume's own.</param>
    public async Task<(string Name, byte[] Bytes)> FillAndScheduleAsync(
        int seed, string keep, string? name = null)
    {
        int Runs() => Node.ReadLog().Split("volume db: backup-done").Length;
        (byte[] bytes, int before) = (await Node.FillAsync("db", 8, seed), Runs());
        string named = name is null ? "" : $" --name {name}";
        (await Node.TypeAsync($"backup schedule set {Root} db --every year {keep}{named} --yes")).Done();
        await Wait.UntilAsync(() => Task.FromResult(Runs() > before), () => "the schedule does not run");
        (await Node.TypeAsync($"backup schedule clear{(name is null ? " db" : named)}")).Done();
        using AdminClient client = Node.Client();
        return ((await client.CallAsync(VolumeApi.Volume.For("db"), default)).LastBackup!.Backup!, bytes);
    }

    public async Task HoldsAsync(string backup, byte[] expected)
    {
        (await AskAsync("restore", backup, Restored, "--overwrite")).Done();
        AreSame(expected, await File.ReadAllBytesAsync(Restored));
    }
}
