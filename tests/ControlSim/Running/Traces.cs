using System.Text;
using System.Text.RegularExpressions;

namespace Ublk.ControlSim;

internal static partial class Traces
{
    /// <summary>JSON without quotes, empty members, and the tails of IDs.</summary>
    public static string Brief(byte[] json) => Noise().Replace(Encoding.UTF8.GetString(json), "");

    [GeneratedRegex(
        """ "\w+":(?:false|0|\d{13,}|null|"\w{64}"|\[\])(?:,|(?=\})) | (?<="\w{4})[0-9a-f]{28,} | " """,
        RegexOptions.IgnorePatternWhitespace, 1000)]
    private static partial Regex Noise();
}
