using System.CommandLine;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Access;

/// <summary>The commands that keep access files on a workstation.</summary>
internal static class AccessFileCommands
{
    public static Command Import()
    {
        var source = new Argument<string>("FILE")
        {
            Description = "The file from 'access create'; - for standard input",
        };
        var name = new Option<string?>("--as")
        {
            Description = "The name to use with --cluster (default: the name of the access)",
            HelpName = "NAME",
        };
        var replace = new Option<bool>("--replace")
        {
            Description = "Replace the stored file of this name; if it holds a different key, that key is " +
                "lost",
        };
        var command = new Verb("import", "Store an access file for this user",
            "The command needs no daemon.",
            examples: ["access import ci.json --as production"])
        {
            source, name, replace,
        };
        command.Run((parse, output) =>
        {
            AccessFile file = parse.GetRequiredValue(source) is not "-" and var given
                ? AccessFiles.Read(Path.GetFullPath(given))
                : AccessFiles.Read(((CommandContext)parse.InvocationConfiguration).Input, "the input");
            string cluster = parse.GetValue(name) ?? file.Name;
            string path = AccessFiles.PathOf(cluster);
            AccessFile? before = File.Exists(path) ? Stored(path, parse.GetValue(replace)) : null;
            if (before is not null && !parse.GetValue(replace))
            {
                // The stored file may have been refreshed since.
                file = before.Key == file.Key ? before
                    : throw new CommandException(ExitCode.Busy,
                        $"{path} holds another access, {before.Name}",
                        "choose another name with --as, or use --replace");
            }

            return Task.FromResult(output.Answer(
                Store(path, file, before), ReportJson.Default.ImportedAccess, (_, shown) => shown.Say(
                    $"access {file.Name} ({file.Role}) is in {path}; try it: " +
                    $"qublk --cluster {cluster} status")));
        });
        return command;
    }

    public static Command Refresh() => new Verb("refresh", "Bring an access file up to date",
        "The command writes the cluster's current addresses and certificate authorities into the access " +
        "file that --cluster names.",
        examples: ["access refresh --cluster production"])
        .Runs(async session =>
        {
            string path = ClusterChoice.Of(session.Parse)?.Path ?? throw new CommandException(
                ExitCode.Usage, "name the access file: qublk access refresh --cluster NAME");
            AccessFile before = AccessFiles.Read(path);
            RemoteView cluster = await session.Cluster.CallAsync(AccessApi.Remote, session.Ended);

            // A node that is down today may be the only one up tomorrow.
            AccessFile file = before with
            {
                Authorities = cluster.Authorities,
                Addresses =
                    [.. cluster.Addresses.Union(cluster.Unreached.Count > 0 ? before.Addresses : [], null)],
            };
            RemarkOn(cluster, session.Output);
            return session.Output.Answer(
                Store(path, file, before), ReportJson.Default.ImportedAccess, (stored, output) => output.Say(
                    $"{path} {(stored.Changed ? "is updated" : "is current")}: " +
                    string.Join(", ", file.Addresses)));
        });

    /// <summary>Says what keeps clients from reaching the nodes.</summary>
    public static void RemarkOn(RemoteView cluster, Output output)
    {
        if (cluster.Listening.Count == 0)
        {
            output.Remark("no node listens for remote administration yet; on each node, add " +
                "\"remote\": \"on\" to /etc/qublk/qublk.json, and run: systemctl restart qublk");
        }
        else if (cluster.Unreached.Count > 0)
        {
            output.Remark($"no address is known of {string.Join(", ", cluster.Unreached)}: no answer; " +
                "add it later, on the other host: qublk access refresh --cluster NAME");
        }
    }

    private static AccessFile? Stored(string path, bool mayBeDamaged)
    {
        try
        {
            return AccessFiles.Read(path);
        }
        catch (CommandException damaged)
        {
            return mayBeDamaged ? null
                : throw new CommandException(
                    damaged.Code, $"{path} exists, but is damaged", "use --replace");
        }
    }

    private static ImportedAccess Store(string path, AccessFile file, AccessFile? before)
    {
        bool isChanged = before?.Text() != file.Text();
        if (isChanged)
        {
            AccessFiles.Write(path, file);
        }

        return new ImportedAccess(path, file.Name, file.Role, file.Addresses, isChanged);
    }
}

/// <summary>What is reported of an access file that was stored; never its key.</summary>
/// <param name="Path">Where it is.</param>
/// <param name="Addresses">The nodes.</param>
/// <param name="Changed">False if the file was like that already.</param>
internal sealed record ImportedAccess(
    string Path, string Name, string Role, IReadOnlyList<string> Addresses, bool Changed);
