using Ublk.Client;

// Usage: attach VOLUME NODE [ACCESS-FILE]. Without the file, it uses this host's daemon.
try
{
    var cluster = args.Length > 2 ? ClusterClient.FromAccessFile(args[2]) : ClusterClient.FromSocket();
    VolumeView volume = await cluster.CreateVolumeAsync(new() { Name = args[0], SizeBytes = 1L << 30 });
    Console.WriteLine($"created {volume.Name} on {string.Join(", ", volume.Replicas.Select(r => r.Node))}");

    // An empty address is the default NBD socket. For /dev/ublkbN, set Ublk = true instead.
    volume = await cluster.AttachVolumeAsync(volume.Name, new() { Node = args[1], Nbd = "" });
    Console.WriteLine($"attached to {volume.Attachment!.Node} at {volume.Attachment.Nbd}");
    return 0;
}
catch (ClusterException failure)
{
    Console.Error.WriteLine(failure.Message);
    return failure.ExitCode;
}
