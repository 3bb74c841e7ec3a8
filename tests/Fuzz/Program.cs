using System.Text;
using SharpFuzz;

namespace Ublk.Tests.Fuzz;

/// <summary>
/// What eng/fuzz runs. PARSER alone takes inputs from afl-fuzz; PARSER FILE... runs each file once, to replay
/// a find; --list names the parsers, --corpus DIRECTORY writes the initial inputs, and --instrument FILE...
/// adds coverage instrumentation to assemblies.
/// </summary>
internal static class Program
{
    // Lazy: instrumented code has no coverage map until the fuzzer runs.
    private static readonly Dictionary<string, Lazy<IFuzzTarget>> s_targets = new(StringComparer.Ordinal)
    {
        ["backup"] = new(() => new BackupTarget()),
        ["message"] = new(() => new MessageTarget()),
        ["stream"] = new(() => new StreamTarget()),
        ["metadata"] = new(() => new MetadataTarget()),
        ["nbd"] = new(() => new NbdTarget()),
        ["nvme"] = new(() => new NvmeTarget()),
        ["vhost-user"] = new(() => new VhostUserTarget()),
    };

    public static int Main(string[] args)
    {
        switch (args)
        {
            case ["--list"]:
                Console.WriteLine(string.Join('\n', s_targets.Keys));
                return 0;
            case ["--corpus", string directory]:
                WriteCorpora(directory);
                return 0;
            case ["--instrument", .. string[] files]:
                return Instrument(files);
            case [string name, .. string[] files]
                when s_targets.TryGetValue(name, out Lazy<IFuzzTarget>? target):
                if (files.Length == 0)
                {
                    Fuzzer.Run(stream => target.Value.Run(ReadAll(stream)));
                }

                return Array.FindAll(files, file => !Replay(target.Value, file)).Length > 0 ? 1 : 0;
            default:
                Console.Error.WriteLine("wrong use; see eng/fuzz --help");
                return 2;
        }
    }

    private static byte[] ReadAll(Stream stream)
    {
        var bytes = new MemoryStream();
        stream.CopyTo(bytes);
        return bytes.ToArray();
    }

    private static bool Replay(IFuzzTarget target, string file)
    {
        try
        {
            target.Run(File.ReadAllBytes(file));
            return true;
        }
        catch (Exception found)
        {
            Console.Error.WriteLine($"{file}: {found}");
            return false;
        }
    }

    private static void WriteCorpora(string directory)
    {
        foreach ((string name, Lazy<IFuzzTarget> target) in s_targets)
        {
            string corpus = Path.Combine(directory, name);
            Directory.CreateDirectory(corpus);
            foreach ((string seed, byte[] bytes) in target.Value.Seeds())
            {
                File.WriteAllBytes(Path.Combine(corpus, FileName(seed)), bytes);
            }
        }
    }

    private static string FileName(string seed)
    {
        var name = new StringBuilder();
        foreach (char letter in seed)
        {
            name.Append(char.IsAsciiLetterOrDigit(letter) ? char.ToLowerInvariant(letter) : '-');
        }

        return name.ToString();
    }

    // In the program, instrument only the capture decoder: the rest is never reached.
    private static int Instrument(string[] files)
    {
        foreach (string file in files)
        {
            bool isProgram = Path.GetFileName(file) == "qublk.dll";
            IEnumerable<string> types = Fuzzer.Instrument(
                file,
                type => !isProgram || type.StartsWith("Ublk.Cli.Capture.", StringComparison.Ordinal),
                Options.Value);
            Console.WriteLine($"{Path.GetFileName(file)}: {types.Count()} types");
        }

        return 0;
    }
}
