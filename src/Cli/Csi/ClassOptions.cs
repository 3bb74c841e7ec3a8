using System.CommandLine;
using Ublk.Cli.Volume;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Csi;

/// <summary>Reads the parameters of a StorageClass as the options of 'volume create'. Any thread.</summary>
internal sealed class ClassOptions
{
    private const string Size = "--size", Node = "node";

    private readonly Lock _lock = new();
    private readonly VolumeCreateOptions _options = new(new CompletionNames());
    private readonly Command _command = new("create");

    public ClassOptions() => _options.AddTo(_command, []);

    /// <summary>A request whose name and size mean nothing.</summary>
    /// <exception cref="CommandException">A parameter is unknown, or has a wrong value.</exception>
    public VolumeRequest Read(IEnumerable<KeyValuePair<string, string>> parameters)
    {
        lock (_lock)
        {
            string[] known =
                [.. _command.Options.Where(one => one.Name != Size).Select(one => one.Name[2..])];
            ParseResult parse = _command.Parse(
            [
                $"{Size}=1M",
                .. from one in parameters
                   from value in one.Key == Node ? one.Value.Split(',') : [one.Value]
                   select known.Contains(one.Key) && value.Trim() != "" ? $"--{one.Key}={value.Trim()}"
                       : throw RequestRules.Wrong(
                           $"the class has the unknown or empty parameter '{one.Key}'; " +
                           $"use shared, encryption, {string.Join(", ", known)}"),
            ], new ParserConfiguration { ResponseFileTokenReplacer = null });
            return parse.Errors is [var wrong, ..]
                ? throw RequestRules.Wrong($"a parameter of the class is wrong: {wrong.Message}")
                : RequestRules.Checked(_options.Read(parse, "volume").ToRequest());
        }
    }
}
