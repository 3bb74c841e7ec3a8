using System.Reflection;
using Ublk.ControlPlane.Explain;
using Ublk.Tests.Unit.Tidy;
using Xunit;

namespace Ublk.Tests.Unit.Explain;

/// <summary>The troubleshooting page matches the doc comments of <see cref="FindingCode"/>.</summary>
public sealed class TroubleshootingPageTests
{
    private const string Page = "docs/reference/findings.md";

    private const string Head = """
        # Findings

        Run `qublk volume explain VOLUME` on any node. It lists findings, most severe first; look up their
        codes below. If a finding prints a command, prefer it to the general remedy here: it takes the state
        of the other replicas into account. Replace words in capitals with your own values. A command
        after `on node NAME:` must be run on that node's host; the others work on any node. For the steps,
        see [troubleshooting](../operate/troubleshooting.md).

        `replace-replica` needs another disk on the replica's node, or a node that has no replica of the
        volume. If there is neither, [add a disk](../operate/disks.md) to that node. To reuse the same disk
        once it works again, run `remove-replica` and `add-replica` as the finding prints them.

        If a majority of a volume's replicas is lost for good, the last resort is
        `qublk volume accept-loss VOLUME --keep NODE --is-off NODE`. It can lose acknowledged writes; read
        [the guide to recovery](../operate/recovery.md) first.

        A volume with `--degrade auto` goes on without a replica that is away. If it waits all the same, its
        critical finding says why: the metadata has no majority, the replica that is left is excluded or
        incomplete, or the replicas have not been in sync together since a recovery. See
        [two hosts and a witness](../get-started/two-hosts.md).

        This page is generated from the comments in `src/ControlPlane/Explain/FindingCode.cs`. To update it,
        run `TroubleshootingPageTests` with `QUBLK_GOLDEN=write`.

        | code | meaning | remedy |
        |---|---|---|
        """;

    [Fact]
    public void ThePageGivesTheMeaningAndRemedyOfEveryCode() =>
        Golden.Compare(Page, Head + "\n" + string.Concat(
        typeof(FindingCode).GetFields(BindingFlags.Public | BindingFlags.Static)
            .OrderBy(code => (string)code.GetRawConstantValue()!, StringComparer.Ordinal)
            .Select(code => $"| `{code.GetRawConstantValue()}` | {Cell(code, "summary")} | " +
                $"{Cell(code, "remarks")} |\n")));

    private static string Cell(FieldInfo code, string part)
    {
        string? text = DocComments.Of(code, part);
        Assert.False(string.IsNullOrEmpty(text), $"FindingCode.{code.Name} needs a <{part}> comment");
        return text.Replace("|", @"\|", StringComparison.Ordinal);
    }
}
