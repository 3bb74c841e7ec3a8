using System.CommandLine;
using Ublk.Cli.Access;
using Ublk.Cli.Help;
using Ublk.Common;
using Ublk.Node.Hosting;
using Ublk.Node.Services.Host;

namespace Ublk.Cli.Service;

/// <summary>Changes what services may use on this host. It writes a file, and asks no daemon.</summary>
internal static class PermitCommand
{
    public static Command Build()
    {
        var parts = new Argument<string[]>("UNIT|PATH")
        {
            Description = "Units and mount points (default: only list them)",
            Arity = ArgumentArity.ZeroOrMore,
        };
        var remove = new Option<bool>("--remove") { Description = "Permit them no longer" };
        var config = new Option<string?>("--config")
        {
            Description = $"The daemon's configuration file (default: {NodeSettings.DefaultConfiguration})",
        };
        var command = new Verb("permit", "Let services use units and mount points on this host",
            "Run it as root on each host that may run the service. The daemon needs no restart.",
            examples: ["service permit postgresql@17-main /srv/pg"])
        {
            parts, remove, config,
        };
        command.Run((parse, output) =>
        {
            if (ClusterChoice.Of(parse) is not null)
            {
                throw new CommandException(ExitCode.Usage,
                    "only a host itself permits units and mount points", "run the command on that host");
            }

            ServicePermits permits = NodeSettings
                .Read(parse.GetValue(config), new Dictionary<string, string?>(StringComparer.Ordinal))
                .Services.Permits;
            bool isChanged = permits.Change(
                [.. (parse.GetValue(parts) ?? []).Select(ServicePermits.Plain)], !parse.GetValue(remove));
            return Task.FromResult(output.Answer(
                isChanged, new PermitReport(permits.All()), ReportJson.Default.PermitReport,
                (list, shown) => shown.Say(
                    $"services may use {Phrase.And(list.Permits.DefaultIfEmpty("nothing"))} on this host")));
        });
        return command;
    }
}

/// <summary>The units and mount points that services may use on a host.</summary>
internal sealed record PermitReport(string[] Permits);
