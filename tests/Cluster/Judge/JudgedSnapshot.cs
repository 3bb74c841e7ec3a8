namespace Ublk.Tests.Cluster.Judge;

/// <summary>A snapshot that a command has confirmed.</summary>
/// <param name="title">VOLUME@NAME.</param>
internal sealed class JudgedSnapshot(string title, VolumeModel model)
{
    public string Title => title;

    public VolumeModel Model => model;

    /// <summary>How many nodes had it at least, when it was taken or last audited.</summary>
    public required int Copies { get; set; }

    /// <summary>Whether its deletion was asked for. One that fails may still happen.</summary>
    public bool IsDeleted { get; set; }
}
