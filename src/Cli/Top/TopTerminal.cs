using System.Runtime.InteropServices;
using System.Threading.Channels;
using Ublk.Uring.Native;

namespace Ublk.Cli.Top;

/// <summary>
/// The process's terminal, while the display has it. The alternate screen leaves the shell's text as it was.
/// The runtime restores the terminal's modes when the process ends.
/// </summary>
internal sealed class TopTerminal : IDisposable
{
    // Alternate screen, and no cursor. Source: XTerm Control Sequences, DECSET 1049 and 25.
    private const string Enter = "\e[?1049h\e[?25l";
    private const string Leave = "\e[?25h\e[?1049l";

    private readonly Channel<ConsoleKey> _keys = Channel.CreateUnbounded<ConsoleKey>();
    private readonly Lock _writing = new();
    private readonly TextWriter _screen;
    private readonly PosixSignalRegistration[] _signals;
    private bool _isEntered;

    /// <summary>Begins to listen for keys and signals.</summary>
    public TopTerminal(TextWriter screen)
    {
        _screen = screen;
        _signals =
        [
            PosixSignalRegistration.Create(PosixSignal.SIGWINCH, AskToDraw),
            PosixSignalRegistration.Create(PosixSignal.SIGCONT, AskToDraw),
            PosixSignalRegistration.Create(PosixSignal.SIGTSTP, Suspend),
            PosixSignalRegistration.Create(PosixSignal.SIGQUIT, _ => Restore()),
        ];
        if (!Console.IsInputRedirected)
        {
            // A read cannot be cancelled, so it gets a thread that does not keep the process alive.
            new Thread(ReadKeys) { IsBackground = true, Name = "keys" }.Start();
        }
    }

    /// <summary>Whether a writer is a terminal that can be drawn on.</summary>
    public static bool IsOne(TextWriter writer) => writer == Console.Out && !Console.IsOutputRedirected &&
        Environment.GetEnvironmentVariable("TERM") is not (null or "" or "dumb");

    /// <summary>Its size now. A serial line reports none.</summary>
    public static (int Width, int Height) Size =>
        (Console.WindowWidth, Console.WindowHeight) is ( > 0, > 0) and var size ? size : (80, 24);

    /// <summary>The next key; <see cref="ConsoleKey.None"/> if the screen must be drawn again.</summary>
    public Task<ConsoleKey> NextKeyAsync(CancellationToken cancellationToken) =>
        _keys.Reader.ReadAsync(cancellationToken).AsTask();

    /// <summary>Replaces what is shown, line by line, so that nothing flickers.</summary>
    public void Draw(IReadOnlyList<TopLine> lines, int height)
    {
        string text = string.Concat(Enumerable.Range(0, height).Select(at => $"\e[{at + 1}H\e[K" +
            (at < lines.Count ? Styled(lines[at]) : "")));
        lock (_writing)
        {
            _screen.Write(_isEntered ? text : Enter + text);
            _isEntered = true;
        }
    }

    private static string Styled(TopLine line) => line.IsHeading ? $"\e[7m{line.Text}\e[m" : line.Text;

    /// <summary>Gives the screen back.</summary>
    public void Dispose()
    {
        foreach (PosixSignalRegistration signal in _signals)
        {
            signal.Dispose();
        }

        Restore();
    }

    private void Restore()
    {
        lock (_writing)
        {
            _screen.Write(_isEntered ? Leave : "");
            _isEntered = false;
        }
    }

    // With a handler for Ctrl-Z, the process must stop itself.
    private void Suspend(PosixSignalContext signal)
    {
        lock (_writing)
        {
            Restore();
            signal.Cancel = true;
            _ = ProcessSignals.Send(Environment.ProcessId, ProcessSignal.Stop, () => true);
        }
    }

    private void AskToDraw(PosixSignalContext signal) => _keys.Writer.TryWrite(ConsoleKey.None);

    private void ReadKeys()
    {
        try
        {
            while (true)
            {
                _ = _keys.Writer.TryWrite(Console.ReadKey(intercept: true).Key);
            }
        }
        catch (Exception lost) when (lost is IOException or InvalidOperationException)
        {
            // The terminal has hung up.
            _ = _keys.Writer.TryWrite(ConsoleKey.Q);
        }
    }
}
