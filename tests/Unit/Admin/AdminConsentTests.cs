using Ublk.Common;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>Irreversible commands need confirmation, and reach the daemon at most once.</summary>
public sealed class AdminConsentTests
{
    public static TheoryData<string, string, string> Verbs => new()
    {
        { "volume delete web", "web", "delete web" },
        { "volume detach web --force", "web", "volume web; detach web {'isForced':true}" },
        { "volume attach web --takeover", "web", "attach web {'ublk':false,'takesOver':true}" },
        { "volume remove-replica web 3", "web", "give up web 3 {'writeQuorum':0}" },
        { "node remove b", "b", "remove b; nodes; status" },
    };

    [Theory]
    [MemberData(nameof(Verbs))]
    public async Task NonInteractiveConfirmationNeedsYes(string line, string name, string call)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        CommandResult run = await host.RunAsync(line);
        Assert.Equal(((int)ExitCode.Usage, ""), (run.Code, run.Output));
        Assert.Contains("confirmation here, so it needs --yes", run.Error, StringComparison.Ordinal);
        Assert.Contains(name, run.Error, StringComparison.Ordinal);

        // With --json a program reads the output, so there is no prompt either.
        run = await host.RunAsync(line + " --json", name);
        Assert.Equal(((int)ExitCode.Usage, ""), (run.Code, run.Output));
        IEnumerable<string> Changes() => host.Operations.Calls.Where(one => one != "snapshots web");
        Assert.Empty(Changes());
        Assert.Equal(0, (await host.RunAsync(line + " --yes")).Code);
        Assert.Equal(call, string.Join("; ", Changes()));
    }

    [Theory]
    [MemberData(nameof(Verbs))]
    public async Task TheOperatorTypesTheName(string line, string name, string call)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        foreach (string typed in (string[])["", "y", "yes", name + "x", name.ToUpperInvariant()])
        {
            CommandResult refused = await host.RunAsync(line, typed);
            Assert.Equal(((int)ExitCode.Failure, ""), (refused.Code, refused.Output));
            Assert.Contains("type the name of the", refused.Error, StringComparison.Ordinal);
            Assert.Contains(
                $"that is not '{name}'; nothing was done", refused.Error, StringComparison.Ordinal);
        }

        // The prompt of a deletion reads the volumes and snapshots, to show what would be lost.
        IEnumerable<string> Calls() => host.Operations.Calls.Where(one =>
            one is not ("volumes" or "snapshots web") ||
            !line.StartsWith("volume delete", StringComparison.Ordinal));
        Assert.Empty(Calls());
        Assert.Equal(0, (await host.RunAsync(line, name)).Code);
        Assert.Equal(call, string.Join("; ", Calls()));
    }

    [Theory]
    [InlineData("volume detach web")]
    [InlineData("volume attach web")]
    [InlineData("token revoke 0123456789abcdef")]
    [InlineData("node drain a")]
    public async Task ReversibleCommandsNeedNoConfirmation(string line)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        Assert.Equal((0, ""), (await host.RunAsync(line)) is var run ? (run.Code, run.Error) : default);
        Assert.Single(host.Operations.Calls, call => call != "status");
    }

    [Theory]
    [InlineData("volume delete WEB --yes")]
    [InlineData("node remove ../x --yes")]
    public async Task AWrongNameIsNotAskedAbout(string line)
    {
        await using AdminHost host = await AdminHost.StartAsync();
        CommandResult run = await host.RunAsync(line, "x");
        Assert.Equal((int)ExitCode.Usage, run.Code);
        Assert.Contains("is not a valid name", run.Error, StringComparison.Ordinal);
        Assert.Empty(host.Operations.Calls);
    }
}
