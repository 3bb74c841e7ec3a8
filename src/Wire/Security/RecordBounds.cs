using System.Buffers;

namespace Ublk.Wire.Security;

/// <summary>
/// Follows the bounds of TLS records in a stream. <see cref="System.Net.Security.SslStream"/> keeps whatever
/// it is given, so it must be given nothing beyond the last record that is meant for it.
/// </summary>
internal sealed class RecordBounds
{
    private int _passedBytes;
    private int _bodyBytes;

    /// <summary>Passes the next bytes up to the end of the current record, and returns how many.</summary>
    /// <param name="next">The bytes after those passed so far.</param>
    public int Pass(in ReadOnlySequence<byte> next)
    {
        var reader = new SequenceReader<byte>(next);
        for (; _passedBytes < RecordCipher.HeadBytes && reader.TryRead(out byte value); _passedBytes++)
        {
            _bodyBytes = (ushort)(_bodyBytes << 8 | value); // The head ends with the length.
        }

        int body = (int)Math.Min(reader.Remaining, RecordCipher.HeadBytes + _bodyBytes - _passedBytes);
        _passedBytes += body;
        if (_passedBytes == RecordCipher.HeadBytes + _bodyBytes)
        {
            _passedBytes = 0;
        }

        return (int)reader.Consumed + body;
    }
}
