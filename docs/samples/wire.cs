using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

[assembly: System.Runtime.Versioning.SupportedOSPlatform("linux")]

byte[] bytes = new byte[MessageLimits.MaxHeadBytes];
int length = MessageWriter.Write(new Sync(new Epoch(7), new Sequence(100)), bytes);

MessageHead head = MessageParser.Parse(bytes.AsSpan(0, length));
Sync sync = head.Read<Sync>();
Console.WriteLine($"{Convert.ToHexString(bytes, 0, length)}: {head.Kind} through {sync.Through}");
