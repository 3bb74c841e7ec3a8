using System.Globalization;
using System.Reflection;
using Xunit;
using Xunit.v3;

[assembly: Ublk.Tests.Vm.TimeLimit]

namespace Ublk.Tests.Vm;

/// <summary>Skips the tests that would begin after QUBLK_BEGIN_BY, in seconds since 1970.</summary>
[AttributeUsage(AttributeTargets.Assembly)]
internal sealed class TimeLimitAttribute : BeforeAfterTestAttribute
{
    public override void Before(MethodInfo methodUnderTest, IXunitTest test) => Assert.SkipWhen(
        Environment.GetEnvironmentVariable("QUBLK_BEGIN_BY") is { Length: > 0 } limit &&
        DateTimeOffset.UtcNow.ToUnixTimeSeconds() >= long.Parse(limit, CultureInfo.InvariantCulture),
        "the time is up");
}
