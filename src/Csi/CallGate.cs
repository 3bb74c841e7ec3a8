using System.Collections.Concurrent;
using Grpc.Core;

namespace Ublk.Csi;

/// <summary>Admits one call at a time for each volume or snapshot. The caller of another retries.</summary>
internal sealed class CallGate
{
    private readonly ConcurrentDictionary<string, bool> _busy = new(StringComparer.Ordinal);

    public async Task<T> RunAsync<T>(string name, Func<Task<T>> call)
    {
        if (!_busy.TryAdd(name, true))
        {
            throw CsiErrors.Fail(StatusCode.Aborted, $"an earlier call for {name} has not ended yet");
        }

        try
        {
            return await call();
        }
        finally
        {
            _ = _busy.TryRemove(name, out _);
        }
    }
}
