using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Identity;

/// <summary>The content of node.json. Format 1 is the bare identity, and format 2 nests it.</summary>
/// <param name="Format">1 or 2.</param>
/// <param name="Level">The lowest level of a program that may use the directory.</param>
/// <param name="Identity">The node's identity; null if the file is damaged, or of a newer format.</param>
internal sealed record IdentityFile(int Format, int Level, NodeIdentity? Identity)
{
    /// <summary>The name of the file.</summary>
    public const string Name = "node.json";

    private const int Nested = 2;

    /// <summary>Reads the file of a directory, and changes nothing; null if there is none.</summary>
    /// <exception cref="UnauthorizedAccessException">The directory may not be read.</exception>
    public static IdentityFile? Read(string directory)
    {
        string text = "";
        try
        {
            // As text, which drops the byte order mark that an editor may have added.
            text = File.ReadAllText(Path.Combine(directory, Name));
            IdentityFile? file = JsonSerializer.Deserialize(text, NodeJson.Default.IdentityFile);
            return file is { Format: >= Nested } ? file
                : new IdentityFile(1, 0, JsonSerializer.Deserialize(text, NodeJson.Default.NodeIdentity));
        }
        catch (Exception missing) when (missing is FileNotFoundException or DirectoryNotFoundException)
        {
            return null;
        }
        catch (JsonException)
        {
            // Every later format names its level as a command does, whatever else it changes.
            return new IdentityFile(1, CommandLevels.NamedBy(Encoding.UTF8.GetBytes(text)), null);
        }
    }

    /// <summary>The bytes of the file.</summary>
    public static byte[] Encode(NodeIdentity identity, int level) => JsonSerializer.SerializeToUtf8Bytes(
        new IdentityFile(Nested, level, identity), NodeJson.Default.IdentityFile);

    /// <summary>Returns the identity, if a program may use the directory.</summary>
    /// <param name="directory">Its path, for messages.</param>
    /// <param name="known">The program's level.</param>
    /// <exception cref="CommandException">The program is too old, or the file is damaged.</exception>
    public NodeIdentity Admit(string directory, int known = ClusterRules.Level)
    {
        if (Level > known)
        {
            throw new CommandException(
                ExitCode.BadImage, $"{CommandLevels.TooOld(directory, Level, known)}; nothing was changed");
        }

        bool isSound = Format <= Nested && Identity is { Node: > 0 } && ClusterRules.IsId(Identity.Cluster) &&
            ClusterRules.ProblemOfName(Identity.Name) is null &&
            ClusterRules.ProblemOfAddress(Identity.Address) is null;
        return isSound ? Identity! : throw new CommandException(
            ExitCode.BadImage, $"{Path.Combine(directory, Name)} is damaged", NodeDirectory.Remedy);
    }
}

[JsonSourceGenerationOptions(WriteIndented = true, PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(IdentityFile))]
internal sealed partial class NodeJson : JsonSerializerContext;
