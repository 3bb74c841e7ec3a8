using Ublk.Frontend.Nvme;
using Ublk.Node.Drills.History;
using Ublk.Tests.Unit.Nvme;
using static Ublk.Tests.Unit.Nvme.Calls;
using static Ublk.Tests.Unit.Nvme.NvmeRig;

namespace Ublk.Tests.Fuzz;

/// <summary>
/// An NVMe host's bytes: only valid requests reach the disk, and none without the key; the answers are
/// well-formed, and do not depend on how the bytes are split; no memory leaks. The first byte selects a new
/// connection, one that needs a key, an admin queue, or an I/O queue without or with digests.
/// </summary>
internal sealed class NvmeTarget : IFuzzTarget
{
    private const byte New = 0, Guarded = 1, Admin = 2, Io = 3, IoWithDigests = 4;

    public void Run(byte[] input)
    {
        (int kind, byte[] said) = (input.FirstOrDefault() % 5, [.. input.Skip(1)]);

        // Only single bytes let a new connection wait for the answer to Connect, as it must.
        byte[] answers = Answers(kind, said, pieceBytes: 1);
        FuzzFailure.Unless(
            Answers(kind, said, int.MaxValue).SequenceEqual(answers) || kind < Admin,
            "cuts change the answers");
    }

    public IEnumerable<(string Name, byte[] Bytes)> Seeds()
    {
        static byte[] All(params NvmeCall[] calls) => [.. calls.SelectMany(call => call.Encode(0))];
        NvmeCall write = Write(Namespace, 1, new byte[512]);
        yield return ("discovery", [New, .. Greeting(),
            .. All(NvmeCall.Connect(NvmeProtocol.DiscoveryName, Host, null, 0), Identify(1),
                Log(0x70, 2048))]);
        yield return ("authentication", [Guarded, .. Greeting(),
            .. All(NvmeCall.Connect(Name, Host, null, 2000), Negotiate, FetchAuthentication),
            .. All(Authenticate([1, 2, .. new byte[78]]), FetchAuthentication)]);
        yield return ("admin", [Admin,
            .. All(RequestEvent, Identify(0, Namespace), Log(0x0c, 52), KeepAlive, Configure(0), Status)]);
        yield return ("transfers", [Io, .. All(write, Read(Namespace, 0, 1024), LongWrite(Namespace, 2, 512)),
            .. Data(0, 0, new byte[500]), .. Data(0, 500, new byte[12])]);
        yield return (
            "ranges", [Io, .. All(Discard(Namespace, (0, 1), (9, 2)), new(8, Namespace), new(0, Namespace))]);
        yield return ("digests", [IoWithDigests, .. Sealed(write.Encode(0), 3)]);
    }

    private static byte[] Answers(int kind, byte[] said, int pieceBytes)
    {
        using var rig = new NvmeRig(64 << 10) { Entries = [new(Guid.Empty, 1, "192.0.2.9", 4420)] };
        rig.Export = rig.Export! with { Key = kind == Guarded ? "AQID" : null };
        rig.Open();
        RigConnection host = kind switch
        {
            New or Guarded => rig.Dial(),
            Admin => rig.Connect().Admin,
            _ => rig.Connect(digests: (byte)(kind == Io ? 0 : 3)).Io,
        };
        host.PieceBytes = pieceBytes;
        host.Send(said);
        FuzzFailure.Unless(kind != Guarded || rig.Subsystem.Controller is null, "it got in without the key");
        rig.Pass(1);
        Task closed = rig.Subsystem.CloseAsync();
        rig.Pass(0.5);
        FuzzFailure.Unless(
            closed.IsCompleted && rig.Pool.FreeBytes == rig.Pool.CapacityBytes, "memory was lost");
        return [.. host.Take().SelectMany(answer => (byte[])[.. answer.Header, .. answer.Data])];
    }
}
