using CsCheck;
using Ublk.Cli.Apply;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Unit.Apply;

/// <summary>The forms of a volume file, and what is said about its mistakes.</summary>
public sealed class VolumeFileTests
{
    private const string Json = """
        // The database.
        {"volumes": [
          {"name": "db", "size": 1073741824, "blockSize": 512, /* small */ "checksums": true, "ack": null,
           "on_quorum_loss": "error", "nodes": ["a", "b",], "attachment": {"node": "a", "nbd": true}},
        ]}
        """;

    private const string Yaml = """
        ---
        volumes:
        - name: db  # The database.
          size: 1 GiB
          block-size: "512"
          checksums: yes
          ack:
          on-quorum-loss: Error
          nodes:
            - a
            - b
          attachment: {node: a, nbd: on}
        ...
        """;

    public static TheoryData<string> Forms =>
    [
        Json, Yaml, $"\uFEFF{Json}", $"\uFEFF{Yaml}", Json.ReplaceLineEndings("\r\n"),
        Yaml.ReplaceLineEndings("\r\n"),
        Json.ReplaceLineEndings("\r"),
    ];

    [Theory]
    [MemberData(nameof(Forms))]
    public void AllFormsMeanTheSame(string text)
    {
        VolumeSpec volume = Assert.Single(VolumeFile.Parse("f", text).Volumes);
        Assert.Equal(["a", "b"], volume.Nodes);
        Assert.Equal(3, volume.LineOf(VolumeKeys.Name));
        Assert.Equal(
            new VolumeSpec
            {
                Name = "db", SizeBytes = 1 << 30, BlockBytes = 512, HasChecksums = true,
                Settings = new() { OnQuorumLoss = QuorumLossPolicy.Error },
                Attachment = new AttachRequest { Node = "a", Nbd = "" },
                Nodes = volume.Nodes, Labels = volume.Labels, Lines = volume.Lines,
            },
            volume);
    }

    [Fact]
    public void MergedKeysGiveWayToAVolumesOwn()
    {
        VolumeSpec second = VolumeFile.Parse(
            "f", "volumes:\n- &db {name: a, size: 1G, replicas: 2}\n- {<<: *db, name: b, size: 2G}")
                .Volumes[1];
        Assert.Equal(("b", 2L << 30, 2), (second.Name, second.SizeBytes, second.Replicas));
    }

    [Theory]
    [InlineData("", "f:1: the file needs the key 'volumes'")]
    [InlineData("- name: a", "f:1: the file needs the key 'volumes'")]
    [InlineData("volumes:\n- a", "f:2: a volume needs keys")]
    [InlineData("volumes:\n- size: 1G", "f:2: name: it is missing")]
    [InlineData("volumes:\n- name: DB", "f:2: name: 'DB' is not a valid name")]
    [InlineData("volumes:\n- name: qublk-drill", "f:2: name: drills use this name")]
    [InlineData("volumes:\n- name: a\n- name: a", "f:3: volume a is described in line 2 already")]
    [InlineData("volumes:\n- name: a\n  sise: 1G", "f:3: there is no key 'sise' here; did you mean 'size'?")]
    [InlineData("volumes:\n- name: a\n  big: 1G", "f:3: there is no key 'big' here; use name, state, size")]
    [InlineData("volumes:\n- name: a\n  size: 1G\n  size: 2G", "f:4: size is given in line 3 already")]
    [InlineData("volumes:\n- name: a\n  size: 1,5G", "f:3: size: '1,5G' is not valid")]
    [InlineData("volumes:\n- name: a\n  size: 100", "f:3: size: a volume of 100 bytes is invalid")]
    [InlineData("volumes:\n- name: a\n  size: [1G]", "f:3: size: write a single value")]
    [InlineData("volumes:\n- name: a\n  state: gone", "f:3: state: 'gone' is not valid; write present or")]
    [InlineData("volumes:\n- name: a\n  replicas: 0", "f:3: replicas: '0' is not valid")]
    [InlineData("volumes:\n- name: a\n  nodes: a, b", "f:3: nodes: write a list of names")]
    [InlineData("volumes:\n- name: a\n  nodes: [a, a]", "f:3: nodes: write each name once")]
    [InlineData("volumes:\n- {name: a, nodes: [a], replicas: 2}", "f:2: nodes: 1 are named for 2 replicas")]
    [InlineData("volumes:\n- {name: a, replicas: 2, quorum: 3}", "f:2: quorum: a write quorum of 3")]
    [InlineData("volumes:\n- {name: a, attachment: alpha}", "f:2: attachment: write 'absent' to detach")]
    [InlineData("volumes:\n- {name: a, attachment: {node: a, nbd: true, vhost-user: true}}",
        "f:2: vhost-user: a guest has its volume to itself")]
    [InlineData("volumes:\n- {name: a, attachment: {node: a, vhost-user: here}}",
        "f:2: vhost-user: 'here' is not the absolute path")]
    [InlineData("volumes:\n- {name: a, attachment: {nbd: true}}", "f:2: node: it is missing")]
    [InlineData("volumes:\n- {name: a, attachment: {node: a, ublk: no}}", "f:2: ublk: no frontend is left")]
    [InlineData("volumes:\n- {name: a, attachment: {node: a, nbd: 10809}}", "f:2: nbd: '10809' is not valid")]
    [InlineData("volumes:\n- {name: a, attachment: {node: a, tls-ca: /c}}", "f:2: tls-cert: it goes")]
    [InlineData("volumes:\n- name: a\n size: 1G", "f:3: this is not YAML")]
    [InlineData("volumes:\n\t- name: a", "f:2: this is not YAML: replace tabs")]
    [InlineData("volumes: *other", "f:1: there is no anchor")]
    [InlineData("volumes: []\n---\nvolumes: []", "f:3: a second document")]
    [InlineData("volumes: [[[[[[[[[[[[[[[[[[[[]]]]]]]]]]]]]]]]]]]]", "f:1: this is nested too deeply")]
    [InlineData("{\"volumes\": [\n{\"name\" \"a\"}]}", "f:2: this is not JSON")]
    [InlineData("{\"volumes\": []}\n{}", "f:2: this is not JSON")]
    public void AMistakeIsNamedWithItsLine(string text, string expected)
    {
        CommandException refusal = Assert.Throws<CommandException>(() => VolumeFile.Parse("f", text));
        Assert.Equal(ExitCode.Usage, refusal.Code);
        Assert.Contains($"\n{expected}", refusal.Message);
    }

    [Fact]
    public void AllMistakesAreNamedAtOnce() => Assert.Equal(
        ["f:2", "f:3"],
        Assert.Throws<CommandException>(
            () => VolumeFile.Parse("f", "volumes:\n- {name: a, ack: x}\n- {name: B}"))
            .Message.Split('\n').Skip(1).Select(line => line[..3]), StringComparer.Ordinal);

    [Fact]
    public void ADamagedFileIsReadOrRefused() => Gen.Select(
        Gen.OneOf(Json, Yaml, AutomationPage.Example("yaml"), ScheduleFileTests.Example),
        Gen.Int[0, 1000], Gen.Int[0, 4],
        Gen.String[Gen.Char["{}[]:,-&*!|>'\"#%@?<\\ \n\tu0D8\uD800"], 0, 4]).Sample(
        (text, place, cut, junk) =>
        {
            int at = place % (text.Length - cut);
            Exception? failure = Record.Exception(
                () => VolumeFile.Parse("f", text.Remove(at, cut).Insert(at, junk)));
            Assert.True(failure is null or CommandException { Code: ExitCode.Usage }, failure?.ToString());
        },
        iter: 5000);
}
