using System.Text.Json.Nodes;
using Ublk.Cli.Standby;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Key = Ublk.Cli.Apply.VolumeKeys;

namespace Ublk.Cli.Apply;

/// <summary>The key 'standby' of a volume file.</summary>
internal static class StandbyFields
{
    private static readonly string[] s_keys =
    [
        StandbyOptions.From, Key.With, Key.Source, StandbyOptions.Every, StandbyOptions.Keep,
        StandbyOptions.KeepHourly, StandbyOptions.Limit,
    ];

    private static readonly string[] s_besideKeys = [Key.Name, Key.State, Key.Replicas, "class", Key.Standby];

    /// <summary>Null if the volume has no such key.</summary>
    public static StandbyRequest? Read(VolumeSpec volume, FileFields outer, FileProblems problems)
    {
        if (outer[Key.Standby] is not FileValue.Mapping mapping)
        {
            outer.Refuse(Key.Standby, outer[Key.Standby] is null ? null
                : $"write keys such as '{StandbyOptions.From}: /etc/qublk/site-a.json' below it");
            return null;
        }

        foreach (string key in outer.Lines.Keys.Except(s_besideKeys, StringComparer.Ordinal))
        {
            outer.Refuse(key, $"a standby takes only the keys {Phrase.And(s_besideKeys)}; remove this one");
        }

        var fields = new FileFields(mapping, s_keys, problems);
        int? Count(string key) => fields.Parsed<int>(
            key, "a whole number", text => int.TryParse(text, out int count) ? count : null);
        var request = new StandbyRequest
        {
            Volumes = [volume.Name, .. fields.Names(Key.With) ?? []], Sources = fields.Names(Key.Source),
            Replicas = volume.Replicas ?? 0,
            Class = volume.Settings.Class is "" ? null : volume.Settings.Class,
            Access = fields.Text(StandbyOptions.From),
            EverySeconds = fields.Seconds(StandbyOptions.Every),
            Keep = Count(StandbyOptions.Keep), KeepHourly = Count(StandbyOptions.KeepHourly),
            LimitBytesPerSecond = fields.Parsed(
                StandbyOptions.Limit, "a size such as 10M, or none", StandbyOptions.LimitOf,
                ambiguityOf: Sizes.AmbiguityOfRate),
        };
        outer.Refuse(Key.Standby, ProblemOf(() => StandbyRequest.CheckedButForAccess(request)));
        return request;
    }

    /// <summary>Why an action fails; null if it does not.</summary>
    public static string? ProblemOf(Func<object> action)
    {
        try
        {
            _ = action();
            return null;
        }
        catch (CommandException wrong)
        {
            return wrong.Message;
        }
    }

    /// <summary>The keys of a standby, without its access, which the cluster does not give out.</summary>
    public static JsonObject Of(StandbyView standby)
    {
        var json = new JsonObject
        {
            [StandbyOptions.Every] = $"{standby.EverySeconds}s", [StandbyOptions.Keep] = standby.Keep,
            [StandbyOptions.KeepHourly] = standby.KeepHourly,
            [StandbyOptions.Limit] = StandbyOptions.TextOf(standby.LimitBytesPerSecond),
            [Key.Source] = new JsonArray([.. standby.Sources.Select(name => (JsonNode)name)]),
        };
        if (standby.Volumes.Count > 1)
        {
            json[Key.With] = new JsonArray([.. standby.Volumes.Skip(1).Select(name => (JsonNode)name)]);
        }

        return json;
    }
}
