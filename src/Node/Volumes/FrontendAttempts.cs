using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Volumes;

/// <summary>The starts of an attachment's frontends that nobody waits for. One call at a time.</summary>
internal sealed class FrontendAttempts(AttachmentState attachment, string volume, TimeProvider time)
{
    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(2);

    private long _failedAt;

    /// <summary>Why the last one has failed; null if it has not.</summary>
    public string? Problem { get; set; }

    /// <summary>Whether a start has come far enough to be repeated.</summary>
    public bool MayRepeat { get; set; }

    public bool IsDue => MayRepeat && Problem is not null && time.GetElapsedTime(_failedAt) >= s_pause;

    public async Task<bool> TryAsync(Func<Task> step)
    {
        try
        {
            await step();
            return true;
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            if (Problem is null)
            {
                attachment.Tell(EventKinds.ResumeFailed,
                    $"volume {volume} is attached here, but its device or NBD export did not start: " +
                    $"{failure.Message}; see 'qublk volume explain {volume}'");
            }

            (Problem, _failedAt) = (failure.Message, time.GetTimestamp());
            return false;
        }
    }
}
