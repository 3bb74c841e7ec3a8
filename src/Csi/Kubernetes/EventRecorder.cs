using System.Collections.Concurrent;
using System.Net;
using System.Text.Json.Nodes;
using Microsoft.Extensions.Logging;

namespace Ublk.Csi.Kubernetes;

/// <summary>
/// Tells users what happens to their objects, where 'kubectl describe' shows it. Any thread.
/// </summary>
internal sealed class EventRecorder(KubeClient api, ILogger log, TimeProvider time)
{
    private const int MaxLength = 1000;

    // Kubernetes forgets an event after an hour, so a lasting trouble is told again.
    private static readonly TimeSpan s_repeat = TimeSpan.FromMinutes(10);

    private readonly ConcurrentDictionary<(string? Uid, string Reason), (string Text, long At)> _told = new();

    /// <summary>A failure to tell is only logged.</summary>
    /// <param name="isShared">Whether each controller tells it, though it is to appear once.</param>
    public async Task TellAsync(
        KubeKind kind, KubeObject subject, string reason, string text, CancellationToken ended,
        bool isWarning = true, bool isShared = false)
    {
        foreach (var old in _told.Where(one => time.GetElapsedTime(one.Value.At) > s_repeat))
        {
            _ = _told.TryRemove(old);
        }

        if (_told.GetValueOrDefault((subject.Metadata.Uid, reason)).Text == text)
        {
            return;
        }

        log.Said($"{kind.Kind} {subject.Key}: {reason}: {text}");
        string now = $"{time.GetUtcNow().UtcDateTime:s}Z";
        JsonObject naming = isShared
            ? new() { ["name"] = $"qublk-{DriverNames.DigestOf($"{subject.Metadata.Uid} {reason} {text}")}" }
            : new() { ["generateName"] = "qublk-" };
        try
        {
            await api.CreateAsync(KubeKind.Events, subject.Metadata.Namespace ?? "default", new JsonObject
            {
                ["metadata"] = naming,
                ["involvedObject"] = kind.ReferenceTo(subject), ["type"] = isWarning ? "Warning" : "Normal",
                ["reason"] = reason, ["message"] = text[..Math.Min(text.Length, MaxLength)],
                ["source"] = new JsonObject { ["component"] = DriverNames.Driver },
                ["firstTimestamp"] = now, ["lastTimestamp"] = now, ["count"] = 1,
            }, ended);
        }
        catch (KubeException exists) when (exists.Status == HttpStatusCode.Conflict)
        {
            // Another controller has told it.
        }
        catch (KubeException failure)
        {
            log.Failed("an event is lost", failure.Message);
            return;
        }

        _told[(subject.Metadata.Uid, reason)] = (text, time.GetTimestamp());
    }
}
