using System.Buffers;
using System.Text;
using Ublk.ControlPlane.Raft;

namespace Ublk.Tests.Unit.Metadata.Raft;

/// <summary>
/// A machine that keeps all commands in order, and answers each with its number and itself.
/// </summary>
internal sealed class ListMachine : IReplicatedMachine
{
    private readonly Lock _lock = new();
    private List<string> _commands = [];

    /// <summary>States loaded so far: at a start, and with snapshots from a leader.</summary>
    public int Loads { get; private set; }

    /// <summary>How long a load takes, as on a slow disk.</summary>
    public TimeSpan LoadTime { get; init; }

    /// <summary>A command that makes it break its promise, and throw.</summary>
    public static string Poison => "poison";

    public string[] Commands
    {
        get
        {
            lock (_lock)
            {
                return [.. _commands];
            }
        }
    }

    public byte[] Apply(ulong index, ReadOnlySequence<byte> command)
    {
        string text = Encoding.UTF8.GetString(command);
        lock (_lock)
        {
            _commands.Add(text == Poison ? throw new InvalidOperationException(Poison) : text);
            return Encoding.UTF8.GetBytes($"{_commands.Count} {text}");
        }
    }

    public byte[] Save()
    {
        lock (_lock)
        {
            return Encoding.UTF8.GetBytes(string.Join('\n', _commands));
        }
    }

    public void Load(ReadOnlyMemory<byte> state)
    {
        Thread.Sleep(LoadTime);
        lock (_lock)
        {
            Loads++;
            string[] lines = Encoding.UTF8.GetString(state.Span).Split(
                '\n', StringSplitOptions.RemoveEmptyEntries);
            _commands = [.. lines];
        }
    }
}
