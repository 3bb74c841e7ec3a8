using System.CommandLine;
using System.Globalization;
using Ublk.Cli.Apply;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Volume;

/// <content>The settings of <see cref="PolicySettings"/>. A default is not shown.</content>
internal abstract partial class VolumeSetting
{
    private const string None = "none";
    private const string AnyClass = "any";
    private const long DaySeconds = 86_400;

    private static (string Word, long Seconds)[] ScrubWords =>
        [("never", 0), ("daily", DaySeconds), ("weekly", 7 * DaySeconds), ("monthly", 30 * DaySeconds)];

    private static VolumeSetting[] Policies() =>
    [
        new Policy<LocalPolicy>(
            "local", new("stay|follow", "stay or follow", ValueWords.Read<LocalPolicy>, ValueWords.Of),
            "The replicas stay where they are (the default), or one follows the volume to its attached node",
            one => one.Local, (one, value) => one with { Local = value })
        {
            Row = view => view.Local is null ? null : ("local", "a replica follows it to its attached node"),
        },
        new Policy<ClassName>(
            "class",
            new($"NAME|{AnyClass}", $"a class of 'qublk disk list', or {AnyClass}", ClassOf,
                one => one.Name ?? AnyClass),
            "The class of the disks for its replicas, or any (the default); replicas on other disks are " +
            "moved",
            one => one.Class is { } name ? new ClassName(name == "" ? null : name) : null,
            (one, value) => one with { Class = value is { } given ? given.Name ?? "" : null })
        {
            Row = view => view.Class is null ? null : ("class", view.Class),
        },
        new Policy<long>(
            "scrub",
            new("WHEN", "never, daily, weekly, monthly, or a duration such as 14d", ScrubOf, ScrubWord)
            {
                Words = [.. ScrubWords.Select(one => one.Word)], AmbiguityOf = Durations.AmbiguityOf,
            },
            "How often the cluster scrubs the volume: never, daily, weekly, monthly (the default), or a " +
            "duration",
            one => one.ScrubSeconds, (one, value) => one with { ScrubSeconds = value },
            usual: ScrubSchedule.UsualSeconds)
        {
            Row = view => view.ScrubSeconds is not { } seconds ? ("scrub", "never") : ("scrub",
                $"every {Durations.Format(seconds)}" + (view.ScrubDueAt is null ? ""
                    : $"; the next {(view.IsScrubOverdue == true ? "was" : "is")} due " +
                        $"at {view.ScrubDueAt:u}")),
        },
        new Policy<long>(
            "limit-iops", Amount("N", "a whole number", CountOf, count => $"{count}"),
            "Maximum number of reads and writes per second, or none (the default)",
            one => one.LimitIops, (one, value) => one with { LimitIops = value })
        {
            Row = LimitRow,
        },
        new Policy<long>(
            "limit-bandwidth",
            Amount("SIZE", "a size such as 100M", BandwidthOf, VolumeExport.SizeText, Sizes.AmbiguityOfRate),
            "Maximum bytes read and written per second, with K, M, G; or none (the default)",
            one => one.LimitBytesPerSecond, (one, value) => one with { LimitBytesPerSecond = value })
        {
            Row = _ => null,
        },
        new Policy<long>(
            "limit-burst",
            Amount("DURATION", "a duration such as 30s", SecondsOf, DurationWord, Durations.AmbiguityOf),
            "How much unused time at its limits the volume may save up for a burst, or none (the default)",
            one => one.LimitBurstSeconds, (one, value) => one with { LimitBurstSeconds = value })
        {
            Row = _ => null,
        },
        new Policy<bool>(
            "protection", new("on|off", "on or off", Spelling.TruthOf, isOn => isOn ? "on" : "off"),
            "Whether the volume is protected from deletion (default: off)",
            one => one.IsProtected, (one, value) => one with { IsProtected = value })
        {
            Row = view => view.IsProtected is null ? null : ("protection", "it cannot be deleted"),
        },
    ];

    private static (string, string)? LimitRow(VolumeView view) =>
        PolicyCauses.Describe(view.LimitIops ?? 0, view.LimitBytesPerSecond ?? 0) is not { } limits ? null
        : ("limit", limits + (view.LimitBurstSeconds is { } burst
            ? $", saved up for {Durations.Format(burst)}" : ""));

    private static Form<long> Amount(
        string helpName, string expected, Func<string, long?> read, Func<long, string> write,
        Func<string, string?>? ambiguityOf = null) =>
        new($"{helpName}|{None}", $"{expected}, or {None}", text => text is None or "0" ? 0 : read(text),
            amount => amount == 0 ? None : write(amount)) { AmbiguityOf = ambiguityOf ?? (_ => null) };

    private static ClassName? ClassOf(string text)
    {
        if (text == AnyClass)
        {
            return new ClassName(null);
        }

        return DiskRecord.ProblemOfClass(text) is null ? new ClassName(text) : null;
    }

    private static long? CountOf(string text) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long count) ? count : null;

    public static long? BandwidthOf(string text) =>
        Sizes.TryParse(text.EndsWith("/s", StringComparison.Ordinal) ? text[..^2] : text, out long bytes)
            ? bytes : null;

    private static long? SecondsOf(string text) =>
        Durations.TryParse(text, out long seconds) ? seconds : null;

    private static string DurationWord(long seconds)
    {
        if (seconds % DaySeconds == 0)
        {
            return $"{seconds / DaySeconds}d";
        }

        if (seconds % 3600 == 0)
        {
            return $"{seconds / 3600}h";
        }

        return seconds % 60 == 0 ? $"{seconds / 60}m" : $"{seconds}s";
    }

    private static long? ScrubOf(string text) =>
        Array.Find(ScrubWords, one => one.Word == text) is (not null, long seconds) ? seconds
            : SecondsOf(text);

    private static string ScrubWord(long seconds) =>
        Array.Find(ScrubWords, one => one.Seconds == seconds).Word ?? DurationWord(seconds);

    /// <param name="Name">Null for any.</param>
    private readonly record struct ClassName(string? Name);

    /// <summary>How a value is written.</summary>
    /// <param name="Expected">What to write instead of a wrong text.</param>
    /// <param name="Read">Gets the text in lower case, and returns null if it is wrong.</param>
    private sealed record Form<T>(
        string HelpName, string Expected, Func<string, T?> Read, Func<T, string> Write)
        where T : struct
    {
        /// <summary>The values that are words. A placeholder in the help's name is in upper case.</summary>
        public string[] Words { get; init; } =
            Array.FindAll(HelpName.Split('|'), word => char.IsAsciiLetterLower(word[0]));

        /// <summary>Gets the text as it was typed, and returns both readings if it has two.</summary>
        public Func<string, string?> AmbiguityOf { get; init; } = _ => null;
    }

    private sealed class Policy<T> : VolumeSetting where T : struct
    {
        private readonly Form<T> _form;
        private readonly string _help;
        private readonly T _usual;
        private readonly Func<PolicySettings, T?> _valueIn;
        private readonly Func<PolicySettings, T?, PolicySettings> _with;

        public Policy(
            string key, Form<T> form, string help, Func<PolicySettings, T?> valueIn,
            Func<PolicySettings, T?, PolicySettings> with, T usual = default)
            : base(key)
        {
            (_form, _help, _valueIn, _with, _usual) = (form, help, valueIn, with, usual);
            IsNamed = IsExported = view => !usual.Equals(valueIn(view) ?? default);
        }

        // Not an Option<T?>: for a Boolean, the parser would pass on only "true" and "false".
        public override Option NewOption()
        {
            var option = new Option<object?>(OptionName)
            {
                Description = _help,
                HelpName = _form.HelpName,
                Arity = ArgumentArity.ExactlyOne,
                CustomParser = result =>
                {
                    string text = result.Tokens[0].Value;
                    T? value = Parse(text);
                    if (value is null)
                    {
                        result.AddError($"{OptionName}: " +
                            (_form.AmbiguityOf(text) ?? $"'{text}' is not valid; write {_form.Expected}"));
                    }

                    return value;
                },
            };
            option.CompletionSources.Add(_form.Words);
            return option;
        }

        public override string WordOf(VolumeView volume) => _form.Write(_valueIn(volume) ?? default);

        public override string? WordOf(VolumeSettings wanted) =>
            _valueIn(wanted) is { } value ? _form.Write(value) : null;

        public override VolumeRequest AddTo(VolumeRequest request, VolumeSettings wanted) =>
            _valueIn(wanted) is { } value && !value.Equals(_usual) ? (VolumeRequest)_with(request, value)
                : request;

        public override VolumeSettings UnlessIn(VolumeView volume, VolumeSettings wanted) =>
            WordOf(wanted) == WordOf(volume) ? (VolumeSettings)_with(wanted, null) : wanted;

        protected override VolumeSettings Read(ParseResult parse, VolumeSettings wanted) =>
            (VolumeSettings)_with(wanted, (T?)parse.GetValue<object?>(OptionName));

        protected override VolumeSettings Read(FileFields fields, VolumeSettings wanted)
        {
            T? value = fields.Parsed(Key, _form.Expected, Parse, _form.Words, _form.AmbiguityOf);
            fields.Refuse(
                Key, PolicyRules.ProblemOf(_with(new(), value).ApplyTo(VolumePolicies.None, nowMs: 0)));
            return (VolumeSettings)_with(wanted, value);
        }

        private T? Parse(string text) =>
            _form.AmbiguityOf(text) is null ? _form.Read(text.Trim().ToLowerInvariant()) : null;
    }
}
