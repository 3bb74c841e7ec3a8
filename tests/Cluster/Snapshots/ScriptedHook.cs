using Ublk.Testing;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>A volume hook that notes its freezes and thaws, and does at each what the test says.</summary>
internal sealed class ScriptedHook : IDisposable
{
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-hook-");

    public ScriptedHook()
    {
        _ = ShellScript.Write(Program, $"""
            cd {_directory.FullName}
            case $1 in start | stop) exit 0 ;; freeze | thaw) ;; *) exit 2 ;; esac
            echo "$1 $2" >>calls
            [ -e "$1" ] || exit 0
            mv "$1" "$1.now"
            . "./$1.now"
            """);
        Forget();
    }

    public string Program => PathOf("hook");

    /// <summary>The calls since <see cref="Forget"/>, with commas.</summary>
    public string Calls => string.Join(", ", File.ReadAllLines(PathOf("calls")));

    public void Forget() => File.WriteAllText(PathOf("calls"), "");

    /// <summary>Has the next call of a step run a shell command.</summary>
    public void At(string step, string command) => File.WriteAllText(PathOf(step), command);

    public Task UntilAsync(string calls) => Wait.UntilAsync(
        () => Task.FromResult(Calls == calls), () => $"the hook was not called with {calls}, but {Calls}");

    public void Dispose() => _directory.Delete(recursive: true);

    private string PathOf(string name) => Path.Combine(_directory.FullName, name);
}
