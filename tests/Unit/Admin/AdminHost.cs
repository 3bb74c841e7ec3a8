using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using Microsoft.Extensions.Logging;
using Ublk.Cli;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Admin;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>A daemon's API with nothing behind it, its client, and the program's command line.</summary>
internal sealed class AdminHost : IAsyncDisposable
{
    /// <summary>A timeout that only a defect reaches.</summary>
    public static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    private readonly TempDirectory _temp = new();
    private readonly LogLines _logs = new();
    private AdminServer? _server;

    private AdminHost()
    {
        Client = new AdminClient(SocketPath);
        Http = new HttpClient(new SocketsHttpHandler
        {
            ConnectCallback = async (_, cancellationToken) =>
            {
                var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
                await socket.ConnectAsync(new UnixDomainSocketEndPoint(SocketPath), cancellationToken);
                return new NetworkStream(socket, ownsSocket: true);
            },
        })
        {
            BaseAddress = new Uri("http://localhost"), Timeout = Patience,
        };
    }

    public FakeOperations Operations { get; } = new();

    public string SocketPath => Path.Combine(_temp.Root, "admin.sock");

    public AdminClient Client { get; }

    /// <summary>For requests that the client would not make.</summary>
    public HttpClient Http { get; }

    /// <summary>What the server has logged.</summary>
    public IReadOnlyList<string> Logged => _logs.Lines;

    public static async Task<AdminHost> StartAsync()
    {
        var host = new AdminHost();
        await host.StartServerAsync();
        return host;
    }

    /// <summary>Without a daemon.</summary>
    public static AdminHost Alone() => new();

    public async Task StartServerAsync() => _server = await AdminServer.StartAsync(
        SocketPath, Operations.Services, _logs, TimeProvider.System, CancellationToken.None);

    public async Task StopServerAsync()
    {
        AdminServer? server = _server;
        _server = null;
        if (server is not null)
        {
            await server.StopAsync(CancellationToken.None);
        }
    }

    public async ValueTask DisposeAsync()
    {
        Client.Dispose();
        Http.Dispose();
        await StopServerAsync();
        _temp.Dispose();
    }

    public async Task<(HttpStatusCode Status, string Type, string Body)> AskAsync(
        string method, string path, string? body, string type = "application/json")
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), path);
        if (body is not null)
        {
            request.Content = new StringContent(body, Encoding.UTF8, type);
        }

        using HttpResponseMessage response = await Http.SendAsync(request);
        return (response.StatusCode, response.Content.Headers.ContentType?.MediaType ?? "",
            await response.Content.ReadAsStringAsync());
    }

    /// <summary>Sends a request that must be refused.</summary>
    public async Task<Problem> RefusedAsync(
        int status, string method, string path, string? body = null, string type = "application/json")
    {
        (HttpStatusCode code, string answered, string text) = await AskAsync(method, path, body, type);
        Assert.True(status == (int)code, $"{method} {path} {body}: {code} {text}");
        Assert.Equal("application/problem+json", answered);
        Problem problem = JsonSerializer.Deserialize(text, AdminJson.Default.Problem)!;
        Assert.Equal(status, problem.Status);
        Assert.NotEqual(0, problem.ExitCode);
        Assert.False(string.IsNullOrWhiteSpace(problem.Detail));
        return problem;
    }

    /// <summary>Runs a command line of the program with this daemon.</summary>
    public Task<CommandResult> RunAsync(string line) => RunAsync(line, null);

    /// <summary>The same, with an operator who types something; null for none.</summary>
    public async Task<CommandResult> RunAsync(
        string line, string? typed, TextWriter? output = null, CancellationToken ended = default)
    {
        StringWriter standard = new(), error = new();
        string[] words = [.. line.Split(' ', StringSplitOptions.RemoveEmptyEntries)];
        int code = await QublkCommand.Instance.InvokeAsync(
            [.. words, "--socket", SocketPath],
            new CommandContext
            {
                Output = output ?? standard, Error = error, HasOperator = typed is not null,
                Input = new StringReader(typed ?? ""), ProcessTerminationTimeout = null,
            },
            ended);
        return new CommandResult(code, Trimmed(standard), Trimmed(error));
    }

    private static string Trimmed(StringWriter text) => string.Join(
        '\n', text.ToString().TrimEnd().Split('\n').Select(line => line.TrimEnd()));
}

/// <summary>How a command line ended; blanks at the ends of lines are left out.</summary>
internal sealed record CommandResult(int Code, string Output, string Error);

/// <summary>Keeps what a daemon logs at its usual level.</summary>
internal sealed class LogLines : ILoggerFactory, ILogger
{
    private readonly List<string> _lines = [];

    public IReadOnlyList<string> Lines
    {
        get
        {
            lock (_lines)
            {
                return [.. _lines];
            }
        }
    }

    public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

    public ILogger CreateLogger(string categoryName) => this;

    public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Information;

    public void Log<TState>(
        LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter)
    {
        if (!IsEnabled(logLevel))
        {
            return;
        }

        lock (_lines)
        {
            _lines.Add($"{logLevel}: {formatter(state, exception)} {exception}");
        }
    }

    public void Dispose()
    {
    }
}
