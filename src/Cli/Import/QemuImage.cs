using System.ComponentModel;
using System.Diagnostics;
using System.Text.Json;
using Ublk.Common;
using Ublk.Node.Drills.History;
using Ublk.Replication.Snapshots;
using Ublk.Uring;

namespace Ublk.Cli.Import;

/// <summary>
/// An image that QEMU reads: qemu-img describes and checks it, and qemu-nbd of the same package serves it, so
/// that no raw copy needs room. That server ends with its first connection, even if this process is killed.
/// </summary>
internal sealed class QemuImage : IWatchedImage
{
    private readonly string _path;
    private readonly Process _server;
    private readonly Task<string> _complaints;
    private readonly List<ByteRange> _data = [];
    private NbdClient? _client;

    private QemuImage(string path, string driver, string socket)
    {
        (_path, Driver) = (path, driver);
        try
        {
            _server = Process.Start(
                ChildProcess.Piped("qemu-nbd", "--read-only", "--socket", socket, "-f", driver, path))!;
        }
        catch (Win32Exception failure)
        {
            throw Missing("qemu-nbd", path, driver, failure);
        }

        _complaints = _server.StandardError.ReadToEndAsync();
    }

    /// <summary>QEMU's names of the formats.</summary>
    public static IReadOnlyList<string> Drivers { get; } =
        ["qcow2", "vmdk", "vdi", "vhdx", "vpc", "qcow", "qed", "parallels"];

    /// <summary>The format that it is read as.</summary>
    public string Driver { get; }

    public long SizeBytes => _client!.SizeBytes;

    public int BlockBytes => ImageFiles.SectorBytes;

    public ChangeMark Mark => default;

    /// <summary>QEMU's lock does not keep other programs away.</summary>
    public IReadOnlyList<WriteWatch> Watches { get; private init; } = [];

    /// <inheritdoc cref="ImageFiles.OpenAsync"/>
    public static async Task<QemuImage> OpenAsync(
        string path, string format, bool mayFollow, TimeProvider time, CancellationToken cancellationToken)
    {
        using JsonDocument info = await AskAsync("info", path, format, cancellationToken);
        if (info.RootElement.TryGetProperty("encrypted", out JsonElement encrypted) && encrypted.GetBoolean())
        {
            throw new CommandException(
                ExitCode.BadImage, $"{path} is encrypted", "decrypt it first with 'qemu-img convert'");
        }

        var parts = new ImageParts(info.RootElement, path, format);
        if (!mayFollow && parts.Others is [_, ..] others)
        {
            throw ImageFiles.NamesOthers(path, string.Join(", ", others));
        }

        List<WriteWatch> watches = [.. parts.Files.Where(File.Exists).Select(file => new WriteWatch(file))];
        await CheckAsync(path, format, cancellationToken);
        parts.RequireWhole();
        DirectoryInfo directory = Directory.CreateTempSubdirectory("qublk-");
        QemuImage? image = null;
        try
        {
            string socket = Path.Combine(directory.FullName, "image.nbd");
            image = new QemuImage(path, format, socket) { Watches = watches };
            await image.ConnectAsync(socket, time, cancellationToken);

            // Only now: the server's lock keeps QEMU's writers away.
            await image.MapAsync(parts.MappedFile, cancellationToken);

            // The server has opened the whole chain, so it has no loop.
            if (parts.Backing is var (backing, driver) && Path.Exists(backing))
            {
                await using IFrozenImage below =
                    await ImageFiles.OpenAsync(backing, driver, mayFollow, time, cancellationToken);
                watches.AddRange((below as IWatchedImage)?.Watches ?? []);
            }

            return image;
        }
        catch when (image is not null)
        {
            await image.DisposeAsync();
            throw;
        }
        finally
        {
            directory.Delete(recursive: true);
        }
    }

    public async ValueTask ReadAsync(
        long offsetBytes, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        // A request cannot be taken back, and only the connection's end keeps its reply from the buffer.
        await using var ending = cancellationToken.Register(_client!.Dispose);
        string? problem;
        try
        {
            problem = await _client.ReadAsync(offsetBytes, buffer) == 0 ? null
                : "it is damaged, or its disk is";
        }
        catch (IOException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            problem = "qemu-nbd has ended";
        }

        if (problem is not null)
        {
            throw new IOException($"cannot read {_path} at byte {offsetBytes} of its disk: {problem}");
        }
    }

    public Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken cancellationToken) =>
        Task.FromResult<IReadOnlyList<ByteRange>>(_data);

    public Task<IReadOnlyList<ByteRange>?> ChangedAsync(
        ChangeMark since, CancellationToken cancellationToken) =>
        Task.FromResult<IReadOnlyList<ByteRange>?>(null);

    public async ValueTask DisposeAsync()
    {
        _client?.Dispose();
        _server.Kill();
        await _server.WaitForExitAsync();
        _server.Dispose();
    }

    // What is missing from a cut-off image would read as zeros. Source: qemu-img(1), the codes of 'check'.
    private static async Task CheckAsync(string path, string driver, CancellationToken cancellationToken)
    {
        const int OnlyLeaks = 3, NoChecks = 63;
        (int? code, _, string errors) = await RunAsync("check", path, driver, cancellationToken);
        if (code is not (0 or OnlyLeaks or NoChecks))
        {
            throw new CommandException(ExitCode.BadImage,
                $"{path} is damaged or incomplete ({FirstLine(errors)})",
                $"see qemu-img check -f {driver} {ShellWord.Quote(path)}");
        }
    }

    private static async Task<JsonDocument> AskAsync(
        string verb, string path, string driver, CancellationToken cancellationToken)
    {
        (int? code, string json, string errors) = await RunAsync(verb, path, driver, cancellationToken);
        return code == 0 ? JsonDocument.Parse(json) : throw Unreadable(path, driver, errors);
    }

    // The format is always given, so that QEMU guesses nothing.
    private static async Task<ChildResult> RunAsync(
        string verb, string path, string driver, CancellationToken cancellationToken)
    {
        try
        {
            return await ChildProcess.Piped("qemu-img", verb, "--output=json", "-f", driver, path).RunAsync(
                default, ChildProcess.AllOutput, Timeout.InfiniteTimeSpan, TimeProvider.System,
                cancellationToken);
        }
        catch (Win32Exception failure)
        {
            throw Missing("qemu-img", path, driver, failure);
        }
    }

    private static CommandException Missing(string program, string path, string driver, Win32Exception why) =>
        new(ExitCode.NotFound,
            $"reading {path} as {driver} needs the program {program}, which cannot be started " +
            $"({ChildProcess.ReasonOf(why)})",
            "install the package qemu-utils or qemu-img, or give --format raw if it is a raw image");

    private static CommandException Unreadable(string path, string driver, string errors) =>
        errors.Contains("\" lock", StringComparison.Ordinal)
            ? new(ExitCode.Busy, $"{path} is in use ({FirstLine(errors)})", "stop its guest first")
            : new(ExitCode.BadImage,
                $"{path} cannot be read as {driver} ({FirstLine(errors)})",
                "if it is a raw image, give --format raw");

    private static string FirstLine(string errors) =>
        string.Concat(errors.Trim().TakeWhile(letter => !char.IsControl(letter)));

    private async Task ConnectAsync(string socket, TimeProvider time, CancellationToken cancellationToken)
    {
        try
        {
            _client = await new Retry(Polling.Interval, time).CallAsync(
                () => NbdClient.ConnectAsync(socket, "", cancellationToken),
                failure => failure is IOException && !_server.HasExited, cancellationToken);
        }
        catch (IOException)
        {
            throw Unreadable(_path, Driver, await _complaints);
        }
    }

    private async Task MapAsync(string? file, CancellationToken cancellationToken)
    {
        long fileBytes = file is null ? long.MaxValue : ImageParts.LengthOf(file);
        using JsonDocument map = await AskAsync("map", _path, Driver, cancellationToken);
        foreach (JsonElement range in map.RootElement.EnumerateArray())
        {
            long length = range.GetProperty("length").GetInt64();
            if (range.GetProperty("depth").GetInt32() == 0 &&
                range.TryGetProperty("offset", out JsonElement offset) &&
                offset.GetInt64() > fileBytes - length)
            {
                throw new CommandException(ExitCode.BadImage,
                    $"{file} is cut off: the image names data beyond its {fileBytes} bytes",
                    "copy it again");
            }

            if (!range.GetProperty("zero").GetBoolean())
            {
                ByteRange.Append(_data, new ByteRange(range.GetProperty("start").GetInt64(), length));
            }
        }
    }
}
