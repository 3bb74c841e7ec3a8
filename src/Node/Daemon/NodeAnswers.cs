using Ublk.Node.Contracts;

namespace Ublk.Node.Daemon;

/// <summary>What nodes said of themselves when they were asked, and why others said nothing.</summary>
/// <param name="Reports">By the node's number.</param>
/// <param name="Problems">By the number of a node that did not answer.</param>
internal sealed record NodeAnswers(
    IReadOnlyDictionary<uint, NodeReport> Reports, IReadOnlyDictionary<uint, string> Problems);
