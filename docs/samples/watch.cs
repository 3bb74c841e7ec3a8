using Ublk.Client;

// Usage: watch VOLUME. Scrubs an attached volume, then shows the daemon's events until one is about it.
var cluster = ClusterClient.FromSocket();
JobView job = await cluster.WaitAsync(await cluster.ScrubVolumeAsync(args[0]));
Console.WriteLine($"{job.Title}: {job.Stage}");

await foreach (EventView happened in cluster.EventsAsync(after: 0))
{
    Console.WriteLine($"{happened.Kind}: {happened.Text}");
    if (happened.Subject == args[0])
    {
        break;
    }
}
