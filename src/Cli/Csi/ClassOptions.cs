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
            ParseResult parse = Parse(parameters);
            if (parse.Errors is not [var error, ..])
            {
                return RequestRules.Checked(_options.Read(parse, "volume").ToRequest());
            }

            // The parser's own message speaks of options and of .NET types.
            if (parameters.FirstOrDefault(one => Parse([one]).Errors.Count > 0) is (string key, string value))
            {
                throw RequestRules.Wrong(
                    $"the parameter {key} of the class cannot be '{value}'",
                    "see 'qublk volume create --help'");
            }

            throw RequestRules.Wrong($"the parameters of the class are wrong: {error.Message}");
        }
    }

    private ParseResult Parse(IEnumerable<KeyValuePair<string, string>> parameters) => _command.Parse(
        [$"{Size}=1M", .. parameters.SelectMany(one => WordsOf(one.Key, one.Value))],
        new ParserConfiguration { ResponseFileTokenReplacer = null });

    private IEnumerable<string> WordsOf(string key, string value)
    {
        string[] known = [.. _command.Options.Where(one => one.Name != Size).Select(one => one.Name[2..])];
        string[] values = key == Node ? value.Split(',') : [value];
        return known.Contains(key) && !values.Any(string.IsNullOrWhiteSpace)
            ? values.Select(one => $"--{key}={one.Trim()}")
            : throw RequestRules.Wrong($"the class has the unknown or empty parameter '{key}'",
                $"use csi.storage.k8s.io/fstype, shared, encryption, {string.Join(", ", known)}");
    }
}
