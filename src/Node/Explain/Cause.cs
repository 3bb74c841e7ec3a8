using Ublk.Node.Contracts;

namespace Ublk.Node.Explain;

/// <summary>Looks for one kind of thing that may be so. Pure.</summary>
/// <param name="situation">The volume.</param>
/// <returns>What is so of that kind; nothing where nothing is.</returns>
internal delegate IEnumerable<Finding> Cause(VolumeSituation situation);
