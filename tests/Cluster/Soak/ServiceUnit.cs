using System.Globalization;
using Ublk.Testing;

namespace Ublk.Tests.Cluster.Soak;

/// <summary>The limits, capabilities and restart rules of a unit in deploy/systemd.</summary>
internal sealed class ServiceUnit
{
    private readonly ILookup<string, string> _words;
    private readonly List<string> _refused = [];

    public ServiceUnit(string name)
    {
        _words = File.ReadLines(Path.Combine(Checkout.Root, "deploy", "systemd", name))
            .Where(line => !line.StartsWith('#')).Select(line => line.Split('=', 2))
            .Where(parts => parts.Length == 2)
            .SelectMany(parts => parts[1].Split(' '), (parts, word) => (Key: parts[0], Word: word))
            .ToLookup(one => one.Key, one => one.Word, StringComparer.Ordinal);
        IEnumerable<string> capabilities =
            _words["CapabilityBoundingSet"].Select(one => $"+{one["CAP_".Length..].ToLowerInvariant()}");
        Confinement =
        [
            .. _words.Where(key => key.Key.StartsWith("Limit", StringComparison.Ordinal))
                .SelectMany(key => Limit(key.Key)),
            .. _words["OOMScoreAdjust"].SelectMany(OomScore),
            "setpriv", $"--bounding-set=-all,{string.Join(',', capabilities)}",
            .. _words["NoNewPrivileges"].Where(word => word == "yes").Select(_ => "--no-new-privs"),
        ];
    }

    /// <summary>The words before a command that give it the unit's limits and capabilities.</summary>
    public string[] Confinement { get; }

    /// <summary>The unit's settings that this host does not grant, as in a container.</summary>
    public IReadOnlyList<string> Refused => _refused;

    public TimeSpan Watchdog => TimeOf("WatchdogSec");

    public TimeSpan RestartPause => TimeOf("RestartSec");

    /// <summary>Whether systemd would start the program again after it has ended with this code.</summary>
    public bool Restarts(int code) =>
        !_words["RestartPreventExitStatus"].Contains($"{code}", StringComparer.Ordinal) &&
        (_words["Restart"].SingleOrDefault(), code) is ("always", _) or ("on-failure", not 0);

    private static bool IsGranted(string[] words) => new TestProcess([.. words, "true"]).Run().Code == 0;

    private string[] Limit(string key)
    {
        string option = $"--{key["Limit".Length..].ToLowerInvariant()}", value = _words[key].Single();
        string[] words = ["prlimit", $"{option}={(value == "infinity" ? "unlimited" : value)}"];
        if (IsGranted(words))
        {
            return words;
        }

        string most = new TestProcess("prlimit", option, "--output=HARD", "--noheadings").Run().Output.Trim();
        _refused.Add($"{key}={value} (at most {most})");
        return ["prlimit", $"{option}={most}"];
    }

    private string[] OomScore(string score)
    {
        string[] words = ["choom", "--adjust", score, "--"];
        if (IsGranted(words))
        {
            return words;
        }

        _refused.Add($"OOMScoreAdjust={score}");
        return [];
    }

    private TimeSpan TimeOf(string key)
    {
        string word = _words[key].Single();
        int number = int.Parse(word.TrimEnd('m', 's'), CultureInfo.InvariantCulture);
        return word.EndsWith("ms", StringComparison.Ordinal)
            ? TimeSpan.FromMilliseconds(number) : TimeSpan.FromSeconds(number);
    }
}
