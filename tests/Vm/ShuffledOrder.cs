using Ublk.Tests.Vm;
using Xunit;
using Xunit.Sdk;
using Xunit.v3;

[assembly: TestCollectionOrderer(typeof(ShuffledOrder)), TestCaseOrderer(typeof(ShuffledOrder))]

namespace Ublk.Tests.Vm;

/// <summary>A new order in each run, so that a time limit does not always leave out the same tests.</summary>
internal sealed class ShuffledOrder : ITestCollectionOrderer, ITestCaseOrderer
{
    public IReadOnlyCollection<TCollection> OrderTestCollections<TCollection>(
        IReadOnlyCollection<TCollection> testCollections)
        where TCollection : ITestCollection => [.. testCollections.Shuffle()];

    public IReadOnlyCollection<TCase> OrderTestCases<TCase>(IReadOnlyCollection<TCase> testCases)
        where TCase : notnull, ITestCase => [.. testCases.Shuffle()];
}
