using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>Reads a <see cref="JobView"/> that a daemon of any release has sent.</summary>
internal static class JobViews
{
    /// <summary>The cluster's jobs, with the members that releases up to 0.4 omit.</summary>
    public static IEnumerable<JobView> DescribedJobs(this ClusterView cluster) =>
        cluster.Jobs.Select(Described);

    public static JobView Described(this JobView job)
    {
        if (job.Kind is not null)
        {
            return job;
        }

        (string? node, string? volume, uint? replica) = ReleasedTexts.SubjectsOfJob(job.Title);
        return job with
        {
            Kind = ValueWords.Of(ReleasedTexts.KindOfJob(job.Title)),
            Volumes = volume is null ? [] : [volume],
            Node = node,
            Replica = replica,
        };
    }

    /// <summary>Null for a kind that only a newer release knows.</summary>
    public static JobKind? KnownKind(this JobView job) => ValueWords.Read<JobKind>(job.Described().Kind);
}
