using Ublk.Wire.Blocks;

namespace Ublk.Tests.Unit.Ublk;

/// <summary>Records the completions of requests that were submitted to a target directly.</summary>
internal sealed class CompletionLog : IBlockCompletion
{
    public List<(ulong Token, BlockStatus Status)> Ends { get; } = [];

    public void OnBlockCompleted(ulong token, BlockStatus status) => Ends.Add((token, status));
}
