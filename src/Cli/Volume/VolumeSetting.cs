using System.CommandLine;
using Ublk.Cli.Apply;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Volume;

/// <summary>
/// A setting of a volume that is one word and can be changed. The table drives 'volume create', 'set' and
/// 'show', 'apply' and its export.
/// </summary>
/// <param name="key">Its key in a volume file, and its option after "--".</param>
internal abstract partial class VolumeSetting(string key)
{
    public static IReadOnlyList<VolumeSetting> All { get; } =
    [
        new Word<Acknowledgement>(
            "ack",
            "Acknowledge a write once W replicas have applied it, or once it is durable on W replicas " +
            "(default for new volumes: applied)",
            view => view.Acknowledges, wanted => wanted.Acknowledges,
            (wanted, value) => wanted with { Acknowledges = value },
            (request, value) => request with { Acknowledges = value })
        {
            NeedsAttach = true,
            Row = view => ("writes", $"wait until {view.WriteQuorum} of " +
                $"{Phrase.Count(view.Replicas.Count(replica => replica.Decides), "replica")} " +
                $"{(view.WriteQuorum == 1 ? "has" : "have")} them" +
                (view.Acknowledges == Acknowledgement.Durable ? " on stable storage" : "")),
        },
        new Word<QuorumLossPolicy>(
            "on-quorum-loss",
            "While fewer than W replicas are reachable, requests wait (suspend, the default for new " +
            "volumes) or writes fail (error)",
            view => view.OnQuorumLoss, wanted => wanted.OnQuorumLoss,
            (wanted, value) => wanted with { OnQuorumLoss = value },
            (request, value) => request with { OnQuorumLoss = value })
        {
            NeedsAttach = true,
            Row = view =>
                ("quorum loss",
                    view.OnQuorumLoss == QuorumLossPolicy.Error ? "writes fail" : "requests wait"),
        },
        new Word<FailoverPolicy>(
            "failover",
            "If the volume's node fails, an operator attaches the volume elsewhere (manual, the default " +
            "for new volumes), the cluster does (auto), or the cluster detaches it for a scheduler (release)",
            view => view.Failover, wanted => wanted.Failover,
            (wanted, value) => wanted with { Failover = value },
            (request, value) => request with { Failover = value })
        {
            Row = view => ("failover", view.Failover switch
            {
                FailoverPolicy.Auto => "auto: the cluster attaches it to another node if its node fails",
                FailoverPolicy.Release => "release: the cluster detaches it if its node fails" +
                    (view.Released is { } last ? $", as from node {last.Node} at {last.At:u}" : ""),
                _ => "manual",
            }),
        },
        new Word<DegradePolicy>(
            "degrade",
            "If replicas fail, the volume continues with fewer if that loses no acknowledged write (auto, " +
            "the default for new volumes of two replicas in a cluster with a witness), or keeps its quorum " +
            "(never)",
            view => view.Degrade ?? DegradePolicy.Never, wanted => wanted.Degrade,
            (wanted, value) => wanted with { Degrade = value },
            (request, value) => request with { Degrade = value })
        {
            Row = view => view.Degrade != DegradePolicy.Auto ? null : ("degrade", view.IsLatched == true
                ? "auto, but not before all replicas have been in sync together"
                : "auto: it goes on without a replica that is away, if that loses no write"),

            // Left out where it is the default in every cluster.
            IsExported = view => view.Degrade == DegradePolicy.Auto || (view.Degrade is not null &&
                view.Replicas.Count(replica => replica.IsWanted()) == DegradeRules.Pair),
        },
        .. Policies(),
    ];

    public string Key => key;

    public string OptionName => $"--{key}";

    /// <summary>Whether a change takes effect only at the next attach.</summary>
    public bool NeedsAttach { get; private init; }

    /// <summary>Its line in 'volume show'; null for none.</summary>
    public Func<VolumeView, (string Label, string Text)?> Row
    {
        get => field ?? (view => (key, WordOf(view)));
        private init;
    }

    /// <summary>Whether 'volume set' names it in its answer.</summary>
    public Func<VolumeView, bool> IsNamed { get; private init; } = _ => true;

    public Func<VolumeView, bool> IsExported { get; private init; } = _ => true;

    /// <summary>The settings that a command line gives.</summary>
    public static VolumeSettings Given(ParseResult parse) =>
        All.Aggregate(new VolumeSettings(), (wanted, setting) => setting.Read(parse, wanted));

    /// <summary>The settings that a volume of a file gives.</summary>
    public static VolumeSettings Given(FileFields fields) =>
        All.Aggregate(new VolumeSettings(), (wanted, setting) => setting.Read(fields, wanted));

    /// <summary>Prints the settings that hold now, and those that wait for the next attach.</summary>
    public static void Show(VolumeView volume, Output output)
    {
        foreach (VolumeSetting setting in All)
        {
            if (setting.Row(volume.InForce()) is var (label, text))
            {
                output.Row(label, text);
            }
        }

        if (PendingSettings.Describe(volume) is { } pending)
        {
            output.Row("pending", pending);
        }
    }

    public abstract Option NewOption();

    public abstract string WordOf(VolumeView volume);

    /// <summary>Null if it is not given.</summary>
    public abstract string? WordOf(VolumeSettings wanted);

    /// <summary>Adds the wanted value, if one is given, to the request for a new volume.</summary>
    public abstract VolumeRequest AddTo(VolumeRequest request, VolumeSettings wanted);

    /// <summary>Leaves the setting out if a volume has that value: an older daemon may not know it.</summary>
    public abstract VolumeSettings UnlessIn(VolumeView volume, VolumeSettings wanted);

    protected abstract VolumeSettings Read(ParseResult parse, VolumeSettings wanted);

    protected abstract VolumeSettings Read(FileFields fields, VolumeSettings wanted);

    private sealed class Word<T>(
        string key, string help, Func<VolumeView, T> valueOf, Func<VolumeSettings, T?> wantedIn,
        Func<VolumeSettings, T?, VolumeSettings> want, Func<VolumeRequest, T, VolumeRequest> create)
        : VolumeSetting(key) where T : struct, Enum
    {
        public override Option NewOption() => AdminVerb.WordOption<T>(OptionName, help);

        public override string WordOf(VolumeView volume) => ValueWords.Of(valueOf(volume));

        public override string? WordOf(VolumeSettings wanted) =>
            wantedIn(wanted) is { } value ? ValueWords.Of(value) : null;

        public override VolumeRequest AddTo(VolumeRequest request, VolumeSettings wanted) =>
            wantedIn(wanted) is { } value ? create(request, value) : request;

        public override VolumeSettings UnlessIn(VolumeView volume, VolumeSettings wanted) =>
            WordOf(wanted) == WordOf(volume) ? want(wanted, null) : wanted;

        protected override VolumeSettings Read(ParseResult parse, VolumeSettings wanted) =>
            want(wanted, parse.GetValue<T?>(OptionName));

        protected override VolumeSettings Read(FileFields fields, VolumeSettings wanted) =>
            want(wanted, fields.Word<T>(Key));
    }
}
