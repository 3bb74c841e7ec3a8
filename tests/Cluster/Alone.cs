using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Tests that do not run in parallel with others.</summary>
[CollectionDefinition(nameof(Alone), DisableParallelization = true)]
public sealed class Alone;
