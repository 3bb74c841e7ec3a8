using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>JSON in which only one member, at any depth, has another value than its default.</summary>
/// <param name="Names">
/// The members that lead to the value, each as TYPE.MEMBER. The value of an enum follows as TYPE.VALUE.
/// </param>
internal sealed record CommandSample(string[] Names, string Json)
{
    private static readonly JsonSerializerOptions s_options = new(MetadataJson.Default.Options)
    {
        TypeInfoResolver = MetadataJson.Default.WithAddedModifier(RequireNoMember),
    };

    /// <summary>A sample for each member of a type, and for each value of an enum.</summary>
    public static IEnumerable<CommandSample> AllOf(Type type)
    {
        JsonTypeInfo info = s_options.GetTypeInfo(Nullable.GetUnderlyingType(type) ?? type);
        return info.Kind switch
        {
            // Only FailOverVolumes contains commands, and only these kinds.
            _ when type == typeof(ClusterCommand) =>
                from kind in info.PolymorphismOptions!.DerivedTypes
                where kind.DerivedType == typeof(AttachVolume) || kind.DerivedType == typeof(ReleaseVolume)
                from inner in AllOf(kind.DerivedType)
                select inner with { Json = $"{{\"command\":\"{kind.TypeDiscriminator}\",{inner.Json[1..]}" },
            JsonTypeInfoKind.Object =>
                from member in info.Properties
                where member.Set is not null || member.AssociatedParameter is not null
                from inner in AllOf(member.PropertyType)
                select new CommandSample(
                    [$"{member.DeclaringType.Name}.{member.Name}", .. inner.Names],
                    $$"""{"{{member.Name}}":{{inner.Json}} }"""),
            JsonTypeInfoKind.Enumerable =>
                AllOf(info.ElementType!).Select(inner => inner with { Json = $"[{inner.Json}]" }),
            JsonTypeInfoKind.Dictionary =>
                AllOf(info.ElementType!).Select(inner => inner with { Json = $$"""{"1":{{inner.Json}} }""" }),
            _ when info.Type.IsEnum =>
                from value in Enum.GetValues(info.Type).Cast<Enum>()
                where !value.Equals(Activator.CreateInstance(info.Type))
                select new CommandSample(
                    [$"{info.Type.Name}.{value}"], JsonSerializer.Serialize(value, info)),
            _ => [new CommandSample([], ValueOf(info.Type))],
        };
    }

    public ClusterCommand As(Type command) =>
        (ClusterCommand)JsonSerializer.Deserialize(Json, s_options.GetTypeInfo(command))!;

    private static string ValueOf(Type type) => Type.GetTypeCode(type) switch
    {
        TypeCode.Boolean => "true",
        TypeCode.String => "\"x\"",
        >= TypeCode.SByte and <= TypeCode.Decimal => "1",
        _ when type == typeof(Guid) => $"\"{Guid.AllBitsSet}\"",
        _ when type == typeof(DateTimeOffset) => "\"2020-01-01T00:00:00Z\"",
        _ => throw new NotSupportedException($"add a value of {type.Name} to {nameof(CommandSample)}"),
    };

    private static void RequireNoMember(JsonTypeInfo info)
    {
        foreach (JsonPropertyInfo member in info.Properties)
        {
            member.IsRequired = false;
        }
    }
}
