using Ublk.Uring.Abi;
using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <content>The register calls.</content>
public sealed unsafe partial class Ring
{
    /// <summary>Registers an empty buffer table; returns 0 or −errno.</summary>
    /// <param name="slots">Number of places, at most <see cref="BufferTableLimit"/>.</param>
    internal int RegisterSparseBuffers(int slots) => RegisterSparse(RegisterOpcode.Buffers2, slots);

    /// <summary>Fills or (length 0) empties one place of the buffer table; 0 or −errno.</summary>
    internal int UpdateBuffer(int index, ulong address, long lengthBytes)
    {
        var vector = new IoVector { Base = address, Length = (ulong)lengthBytes };
        return Update(RegisterOpcode.BuffersUpdate, index, &vector);
    }

    /// <summary>Registers an empty file table; returns 0 or −errno.</summary>
    /// <param name="slots">Number of places.</param>
    internal int RegisterSparseFiles(int slots) => RegisterSparse(RegisterOpcode.Files2, slots);

    /// <summary>Puts a descriptor (or −1 to clear) into the file table; 0 or −errno.</summary>
    internal int UpdateFile(int index, int fd) => Update(RegisterOpcode.FilesUpdate2, index, &fd);

    /// <summary>Registers a ring of provided buffers; 0 or −errno.</summary>
    internal int RegisterProvidedRing(ulong address, uint entries, ushort group)
    {
        var argument = new ProvidedRingRegister
        {
            RingAddress = address,
            RingEntries = entries,
            GroupId = group,
        };
        return Libc.RingRegister(
            _file.Fd, (uint)RegisterOpcode.ProvidedBufferRing, &argument, 1);
    }

    /// <summary>Removes a ring of provided buffers; 0 or −errno.</summary>
    internal int UnregisterProvidedRing(ushort group)
    {
        var argument = new ProvidedRingRegister { GroupId = group };
        return Libc.RingRegister(
            _file.Fd, (uint)RegisterOpcode.UnregisterProvidedBufferRing, &argument, 1);
    }

    /// <summary>Limits the workers for file operations; returns the former limit, or −errno.</summary>
    /// <param name="count">0 changes nothing.</param>
    internal int SetWorkerLimit(int count)
    {
        int* limits = stackalloc int[] { count, 0 };
        int result = Libc.RingRegister(_file.Fd, (uint)RegisterOpcode.MaxWorkers, limits, 2);
        return result < 0 ? result : limits[0];
    }

    /// <summary>Which opcodes this kernel knows, by number.</summary>
    public bool[] ProbeOpcodes()
    {
        const int Count = 256;
        byte* area = stackalloc byte[sizeof(ProbeHead) + Count * sizeof(ProbeOperation)];
        new Span<byte>(area, sizeof(ProbeHead) + Count * sizeof(ProbeOperation)).Clear();
        var supported = new bool[Count];
        if (Libc.RingRegister(_file.Fd, (uint)RegisterOpcode.Probe, area, Count) < 0)
        {
            return supported;
        }

        var operations = (ProbeOperation*)(area + sizeof(ProbeHead));
        for (int i = 0; i < ((ProbeHead*)area)->OperationCount; i++)
        {
            supported[operations[i].Opcode] =
                (operations[i].Flags & ProbeOperation.Supported) != 0;
        }

        return supported;
    }

    private int RegisterSparse(RegisterOpcode opcode, int slots)
    {
        var argument = new ResourceRegister
        {
            Count = (uint)slots,
            Flags = ResourceRegister.Sparse,
        };
        return Libc.RingRegister(_file.Fd, (uint)opcode, &argument, (uint)sizeof(ResourceRegister));
    }

    private int Update(RegisterOpcode opcode, int index, void* data)
    {
        var argument = new ResourceUpdate
        {
            Offset = (uint)index,
            Data = (ulong)data,
            Count = 1,
        };
        int result = Libc.RingRegister(
            _file.Fd, (uint)opcode, &argument, (uint)sizeof(ResourceUpdate));
        return Math.Min(result, 0);
    }
}
